package fsm

import (
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// swarmSet records the swarm of the cluster's machines. Jobs about the swarm exclude each other, so no
// other job can have changed the swarm in the meantime.
func swarmSet(o *op, c *commandpb.SwarmSet) (*commandpb.Result, error) {
	job, err := o.runningJob(c.GetFence())
	if err != nil {
		return nil, err
	}
	if job.GetSpec().GetOperation() != jobpb.Operation_OPERATION_SWARM || len(c.GetSealed()) == 0 {
		return nil, errs.New(errs.Invalid, "job %s is not about the swarm, or says nothing about it", job.GetId())
	}
	state.Put(o.WriteTx, &commandpb.Secret{Name: state.SwarmSecret, Sealed: c.GetSealed()})
	return done(), nil
}
