package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// countCompleted is called when an instance has exited. If the instance has done its work, its deployment wants one
// instance less from now on. So nothing misses the instance, and nothing replaces it.
func countCompleted(o *op, instance *deploymentpb.Instance) {
	deployment := o.Deployment(instance.GetDeploymentId())
	if !deployment.MayEnd() || !instance.HasSucceeded() || deployment.GetInstances() == 0 {
		return
	}
	row := proto.CloneOf(deployment)
	row.Instances--
	row.Completed++
	state.Put(o.WriteTx, row)
}

// completeTask changes the row of a deployment that has succeeded. If it is a task, all its instances have completed,
// even those whose last message was lost.
func completeTask(row *deploymentpb.Deployment) {
	if row.IsTask() {
		row.Completed += row.GetInstances()
		row.Instances = 0
	}
}

// checkRepeatable returns an error if starting the instances of a deployment would repeat work that is done once.
func checkRepeatable(d *deploymentpb.Deployment) error {
	if !d.IsTask() && !d.IsOver() {
		return nil
	}
	app := d.GetApp().GetApp()
	return errs.New(errs.Conflict, `v%d of %s runs only once: run it again with "waypoint up -app=%s"`,
		d.GetSequence(), app, app)
}
