package fsm

import (
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// recoverCluster makes a node the only member and begins a new epoch. Instances and runners that were
// attached to the former nodes count as lost until they connect again.
func recoverCluster(o *op, c *commandpb.Recover) (*commandpb.Result, error) {
	meta := o.Meta()
	if meta.ClusterID == "" || c.GetEpoch() <= meta.Epoch {
		return nil, errs.New(errs.Conflict, "a recovery needs a state, and a newer epoch than that of the state, %q",
			meta.Epoch)
	}
	for _, node := range o.Nodes() {
		state.Delete(o.WriteTx, node)
		markLost(o, node.GetId(), func(string) bool { return true })
	}
	// The state may be old, and a database would promote the member that held its lock back then.
	for _, lease := range o.AllLockLeases() {
		revokeLease(o, lease.GetNamespace(), lease.GetId())
	}
	// An update may have been committed since, and its revert would then drop confirmed writes.
	for _, u := range o.Updates() {
		abandonUpdate(o, u)
	}
	recoverSchedules(o)
	recoverCopies(o)
	recoverPatchRound(o)
	recoverDrain(o, c.GetNode().GetName())
	o.SetCluster(meta.ClusterID, c.GetEpoch(), meta.NodeVersion)
	if err := addMember(o, c.GetNode()); err != nil {
		return nil, err
	}
	return done(c.GetNode().GetId()), nil
}
