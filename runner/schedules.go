package runner

import (
	"context"

	"waypoint/api/apppb"
	"waypoint/api/schedulepb"
)

// runningSchedules returns the newest run of each of an app's schedules, if that run has not ended. The runs are only
// for messages, so the result is empty if the cluster does not answer.
func (o *operation) runningSchedules(ctx context.Context, ref *apppb.Ref) (runs []*schedulepb.Run) {
	api := schedulepb.NewScheduleServiceClient(o.Conn)
	answer, _ := api.List(ctx, &schedulepb.ListRequest{App: ref})
	for _, status := range answer.GetSchedules() {
		if run := status.GetLastRun(); run.GetState() == schedulepb.State_STATE_RUNNING {
			runs = append(runs, run)
		}
	}
	return runs
}

// warnOfRuns names the scheduled runs that end with the instances of the deployment.
func (d deployment) warnOfRuns(ctx context.Context) {
	if len(d.row.GetSchedules()) == 0 {
		return
	}
	for _, run := range d.runningSchedules(ctx, d.row.GetApp()) {
		if run.GetDeploymentSequence() == d.row.GetSequence() {
			d.warnOfRun(run)
		}
	}
}

func (o *operation) warnOfRun(run *schedulepb.Run) {
	app := run.GetApp()
	o.Printf("Warning: run %d of schedule %s is stopped with v%d before it has ended; "+
		"to repeat it: waypoint schedule run -app=%s -workspace=%s %[2]s\n",
		run.GetSequence(), run.GetName(), run.GetDeploymentSequence(), app.GetApp(), app.GetWorkspace())
}
