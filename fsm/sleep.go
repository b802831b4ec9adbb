package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// deploymentsSleep takes deployments one step toward sleep. If one of them was woken since the leader looked, it may
// need the others, so none of them changes.
func deploymentsSleep(o *op, c *commandpb.DeploymentsSleep) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	var rows []*deploymentpb.Deployment
	for _, wanted := range c.GetDeployments() {
		d := o.Deployment(wanted.GetId())
		isRunningApp := d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && !d.GetDatabase()
		if !isRunningApp || d.IsAsleep() || d.GetSleep().GetVersion() != wanted.GetVersion() {
			return unchanged(), nil
		}
		rows = append(rows, d)
	}
	for _, d := range rows {
		if d.IsAwake() {
			setSleep(o, d, deploymentpb.SleepState_SLEEP_STATE_IDLE)
		} else {
			setSleep(o, d, deploymentpb.SleepState_SLEEP_STATE_ASLEEP)
		}
	}
	return done(), nil
}

// deploymentsWake wakes deployments and their callees. The result names those that were not awake.
func deploymentsWake(o *op, c *commandpb.DeploymentsWake) (*commandpb.Result, error) {
	var woken []string
	for _, id := range c.GetIds() {
		woken = append(woken, wake(o, o.Deployment(id))...)
	}
	if len(woken) == 0 {
		return unchanged(), nil
	}
	return done(woken...), nil
}

// wake wakes a deployment, which may be nil, together with its callees. It returns the IDs of those that it has woken.
func wake(o *op, d *deploymentpb.Deployment) (woken []string) {
	if d.IsAwake() {
		return nil
	}
	for _, member := range o.WithCallees(d) {
		if !member.IsAwake() {
			setSleep(o, member, deploymentpb.SleepState_SLEEP_STATE_AWAKE)
			woken = append(woken, member.GetId())
		}
	}
	return woken
}

// wakeForJob wakes the workspace of a job that begins. Only the job's project file says which apps it will need.
func wakeForJob(o *op, spec *jobpb.Spec) {
	if !spec.NeedsAppsAwake() {
		return
	}
	for _, d := range o.DeploymentsNotAwake(spec.GetProject(), spec.GetWorkspace()) {
		setSleep(o, d, deploymentpb.SleepState_SLEEP_STATE_AWAKE)
	}
}

func setSleep(o *op, d *deploymentpb.Deployment, next deploymentpb.SleepState) {
	old := d.GetSleep()
	row := proto.CloneOf(d)
	row.Sleep = &deploymentpb.Sleep{State: next, Since: o.now, Version: old.GetVersion() + 1, Nap: old.GetNap()}
	if row.IsAsleep() {
		row.Sleep.Nap = max(o.now.AsTime().UnixNano(), old.GetNap()+1)
	}
	state.Put(o.WriteTx, row)
}
