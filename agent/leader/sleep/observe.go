package sleep

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// workspace has the active deployments of a workspace. The two lists have the same order.
type workspace struct {
	rows    []*deploymentpb.Deployment
	members []member
}

// observe reads all that the decision needs, except the uses that only nodes know.
func observe(tx *state.Tx, ref *apppb.Ref) workspace {
	running := tx.Jobs(state.JobFilter{
		Project:   ref.GetProject(),
		Workspace: ref.GetWorkspace(),
		States:    []jobpb.State{jobpb.State_STATE_RUNNING},
	})
	hasJob := slices.ContainsFunc(running, func(j *jobpb.Job) bool { return j.GetSpec().NeedsAppsAwake() })
	isHeld := tx.UpdateHolding(ref) != nil // The job that reverts an update may still be queued.
	w := workspace{rows: tx.ActiveDeployments(ref)}
	for _, d := range w.rows {
		m := member{state: d.GetSleep().GetState(), limit: tx.IdleLimit(d)}
		m.busy = hasJob || isHeld || tx.SleepObstacle(d) != "" || runsCommands(tx, d) || !isSettled(tx, d)
		for n, other := range w.rows {
			if tx.MayCall(d, other) {
				m.callees = append(m.callees, n)
			}
		}
		w.members = append(w.members, m)
	}
	return w
}

// runsCommands reports whether a deployment has an exec session, or a scheduled run that has begun or wants to.
func runsCommands(tx *state.Tx, d *deploymentpb.Deployment) bool {
	hasSession := func(i *deploymentpb.Instance) bool { return len(tx.ExecSessionsIn(i.GetId())) > 0 }
	return len(tx.ActiveRuns(d.GetApp(), "")) > 0 || slices.ContainsFunc(tx.AttachedInstances(d.GetId()), hasSession)
}

// isSettled reports whether the instances of a deployment do what the state says. A deployment that fails must not
// fall asleep, because that would end its alarm.
func isSettled(tx *state.Tx, d *deploymentpb.Deployment) bool {
	instances := tx.AttachedInstances(d.GetId())
	if d.IsAsleep() {
		// An instance wakes by itself while the cluster is out of reach.
		return !slices.ContainsFunc(instances, func(i *deploymentpb.Instance) bool { return i.HasWoken(d) })
	}
	isUnsettled := func(i *deploymentpb.Instance) bool {
		return i.GetPhase() != deploymentpb.Phase_PHASE_READY || !i.HasWoken(d) || len(i.GetRestartWanted()) > 0
	}
	succeeded := d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
	return succeeded && len(instances) >= int(d.GetInstances()) && !slices.ContainsFunc(instances, isUnsettled)
}
