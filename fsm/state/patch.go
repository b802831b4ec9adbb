package state

import (
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
)

// steadyAfter is how long an instance must have been ready for a round to rely on it. Some apps open their port, and
// exit a moment later.
const steadyAfter = 10 * time.Second

func patchRoundTable() *table[*machinepb.PatchRound] {
	return &table[*machinepb.PatchRound]{
		name: "patch_round",
		id:   func(k key, _ *machinepb.PatchRound) key { return k.str("round") },
	}
}

// PatchRound returns the current or the last round of patching, or nil.
func (tx *Tx) PatchRound() *machinepb.PatchRound {
	return tx.tables.patchRound.get(tx, key{}.str("round"))
}

// PatchFailure returns the failure that keeps windows from starting rounds, or nil. It outlives its machine, because
// the same updates may break the next one.
func (tx *Tx) PatchFailure() *machinepb.PatchFailure { return tx.PatchRound().GetFailure() }

// DrainBeforePatch returns the machine whose drain must end before the named machine is patched, or nil. A machine
// that a failure has left drained can be patched again as it is.
func (tx *Tx) DrainBeforePatch(name string) *machinepb.Machine {
	holder := tx.MachineWithDrain()
	drain := holder.GetDrain()
	staysDrained := drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() != machinepb.Drain_PHASE_RESUMING
	if staysDrained && holder.GetName() == name && tx.PatchFailure().GetMachine() == name {
		return nil
	}
	return holder
}

// AppsReadyOn lists the apps that have a ready instance on a machine, without those of forks and previews. It lists
// none while a server may have release 0.4, which cannot move apps back.
func (tx *Tx) AppsReadyOn(machine string) (apps []*apppb.Ref) {
	if tx.Meta().NodeVersion < 7 {
		return nil
	}
	seen := map[string]bool{}
	for _, i := range tx.Instances(nil, "", false) {
		app := i.GetApp()
		if i.GetMachine() != machine || !isAvailable(i) || seen[i.GetDeploymentId()] {
			continue
		}
		seen[i.GetDeploymentId()] = true
		d := tx.DefaultDeployment(app)
		if d.GetId() == i.GetDeploymentId() && !d.GetDatabase() && !tx.IsDisposable(app.GetProject(), app.GetWorkspace()) {
			apps = append(apps, app)
		}
	}
	return apps
}

// UnreadyApps returns those of some apps that should run, but have no steadily ready instance. Instances on the ignored
// machine, which may be "", do not count. An app that a job is changing is left to that job.
func (tx *Tx) UnreadyApps(apps []*apppb.Ref, ignored string, now time.Time) []*apppb.Ref {
	isSteady := func(i *deploymentpb.Instance) bool {
		counts := ignored == "" || i.GetMachine() != ignored
		return counts && isAvailable(i) && now.Sub(i.GetPhaseSince().AsTime()) >= steadyAfter
	}
	running := tx.Jobs(JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}})
	return slices.DeleteFunc(slices.Clone(apps), func(app *apppb.Ref) bool {
		changesIt := func(job *jobpb.Job) bool {
			spec := job.GetSpec()
			isThere := spec.GetProject() == app.GetProject() && spec.GetWorkspace() == app.GetWorkspace()
			return isThere && spec.ChangesInstances() && (spec.GetApp() == "" || spec.GetApp() == app.GetApp())
		}
		d := tx.DefaultDeployment(app)
		shouldRun := d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && d.GetInstances() > 0 && d.GetEntrypoint()
		isLeft := !shouldRun || slices.ContainsFunc(running, changesIt)
		return isLeft || slices.ContainsFunc(tx.InstancesOfDeployment(d.GetId()), isSteady)
	})
}

func isAvailable(i *deploymentpb.Instance) bool {
	isAttached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	return isAttached && i.GetPhase().Available() && !i.GetAskedToEnd()
}
