package fsm

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const (
	// earlyPeriod is how long after the success of a deployment its failures can count as early.
	earlyPeriod = 5 * time.Minute
	// longRun is the length of a run which shows that a command is a worker.
	longRun = time.Minute
	// signalExit plus the number of a signal is the exit code of a command that the signal has killed.
	signalExit, maxSignal = 128, 64
)

// countCompleted is called when an instance has exited. If the instance has done its work, its deployment wants one
// instance less from now on. So nothing misses the instance, and nothing replaces it.
func countCompleted(o *op, instance *deploymentpb.Instance) {
	deployment := o.Deployment(instance.GetDeploymentId())
	if !deployment.MayEnd() || !instance.HasSucceeded() || deployment.GetInstances() == 0 || deployment.IsGivenUp() {
		return
	}
	row := proto.CloneOf(deployment)
	row.Instances--
	row.Completed++
	state.Put(o.WriteTx, row)
}

// countEarlyFailure is called when an instance has changed its state. It counts the failures of a command that looks
// like a seed or a migration. Docker's own limit of restarts would also add up the rare crashes of a worker.
func countEarlyFailure(o *op, instance *deploymentpb.Instance) {
	d := o.Deployment(instance.GetDeploymentId())
	hasLimit := o.active(nodeVersion6) && d.GetService().GetMaxEarlyFailures() > 0 && d.GetInstances() == 1
	code := instance.GetExitCode()
	wasKilled := instance.GetAskedToEnd() || (code > signalExit && code <= signalExit+maxSignal)
	hasFailed := instance.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED && code != 0 && !wasKilled
	isEarly := d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED &&
		o.now.AsTime().Sub(d.GetEndedAt().AsTime()) < earlyPeriod
	if !hasLimit || !hasFailed || !isEarly {
		return
	}
	hasRunLong := slices.ContainsFunc(o.InstancesOfDeployment(d.GetId()), func(i *deploymentpb.Instance) bool {
		return i.GetChangedAt().AsTime().Sub(i.GetStartedAt().AsTime()) >= longRun
	})
	workspace := &apppb.Ref{Project: d.GetApp().GetProject(), Workspace: d.GetApp().GetWorkspace()}
	mayMissOthers := slices.ContainsFunc(o.AppDeployments(workspace, false, 0), func(other *deploymentpb.Deployment) bool {
		return other.GetStatus() == deploymentpb.Status_STATUS_RUNNING
	})
	if hasRunLong || mayMissOthers {
		return
	}
	row := proto.CloneOf(d)
	row.EarlyFailures++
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
