package deployment

import (
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/rpc/names"
)

// checkSleep checks what a new deployment says about its sleep.
func checkSleep(spec *deploymentpb.SleepSpec) error {
	if idle := spec.GetIdle(); idle != nil && idle.AsDuration() < time.Second {
		return errs.New(errs.Invalid,
			"an app must be idle for at least a second before it sleeps, not %s", idle.AsDuration())
	}
	for _, app := range spec.GetAfter() {
		if err := names.Check("app", app); err != nil {
			return err
		}
	}
	return names.Text("the obstacle to sleep", spec.GetObstacle())
}

// addSleep corrects the summary of an app that sleeps or wakes, or that should sleep and never will.
func addSleep(tx *state.Tx, status *deploymentpb.AppStatus) {
	d := status.GetDeployment()
	if d.GetInstances() == 0 || d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED || !tx.MaySleep(d) {
		return
	}
	status.Asleep = d.IsAsleep()
	status.Waking = problems.Waking(tx, d)
	switch {
	case status.Asleep && status.GetHealthy():
		status.Summary = "asleep"
	case status.Waking:
		status.Summary = "waking: " + status.Summary
	case tx.IdleLimit(d) > 0:
		if reason := whyNeverAsleep(tx, d); reason != "" {
			status.Summary += "; does not sleep: " + reason
		}
	}
}

// whyNeverAsleep returns a lasting reason for a deployment to stay awake, or "".
func whyNeverAsleep(tx *state.Tx, d *deploymentpb.Deployment) string {
	if obstacle := tx.SleepObstacle(d); obstacle != "" {
		return obstacle
	}
	for _, caller := range tx.ActiveDeployments(d.GetApp()) {
		staysAwake := tx.IdleLimit(caller) == 0 || tx.SleepObstacle(caller) != ""
		if staysAwake && tx.MayCall(caller, d) {
			return "app " + caller.GetApp().GetApp() + " never sleeps, and may call it"
		}
	}
	return ""
}
