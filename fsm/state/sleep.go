package state

import (
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// MaxWaking is how long after a deployment was woken the start of an instance counts as a part of waking.
const MaxWaking = 5 * time.Minute

// withSleep indexes the deployments that ask for sleep or are not awake, by their project and workspace.
func withSleep(k key, d *deploymentpb.Deployment) key {
	staysAwake := d.GetSleepSpec().GetIdle() == nil && d.IsAwake()
	if staysAwake || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		return nil
	}
	return k.str(d.GetApp().GetProject()).str(d.GetApp().GetWorkspace())
}

// WorkspacesWithSleep lists the workspaces in which an app sleeps or may do so. The references name no app.
func (tx *Tx) WorkspacesWithSleep() []*apppb.Ref {
	var list []*apppb.Ref
	seen := map[[2]string]bool{}
	add := func(project, workspace string) {
		if name := [2]string{project, workspace}; !seen[name] {
			seen[name] = true
			list = append(list, &apppb.Ref{Project: project, Workspace: workspace})
		}
	}
	for d := range tx.tables.deployments.ascend(tx, "sleep", nil) {
		add(d.GetApp().GetProject(), d.GetApp().GetWorkspace())
	}
	for _, preview := range tx.Previews("") {
		if preview.GetSettings().GetIdle().AsDuration() > 0 {
			add(preview.GetProject(), preview.GetWorkspace())
		}
	}
	return list
}

// DeploymentsNotAwake lists the deployments of a workspace that are idle or asleep.
func (tx *Tx) DeploymentsNotAwake(project, workspace string) []*deploymentpb.Deployment {
	rows := tx.tables.deployments.ascend(tx, "sleep", key{}.str(project).str(workspace))
	return first(rows, 0, func(d *deploymentpb.Deployment) bool { return !d.IsAwake() })
}

// previewIdle returns the time after which all apps of a workspace sleep together, or 0.
func (tx *Tx) previewIdle(ref *apppb.Ref) time.Duration {
	return tx.Preview(ref.GetProject(), ref.GetWorkspace()).GetSettings().GetIdle().AsDuration()
}

// IdleLimit returns how long a deployment of an app must be unused before it sleeps, or 0 if it never sleeps.
func (tx *Tx) IdleLimit(d *deploymentpb.Deployment) time.Duration {
	if idle := tx.previewIdle(d.GetApp()); idle > 0 {
		return idle
	}
	return d.GetSleepSpec().GetIdle().AsDuration()
}

// MaySleep reports whether nodes have to track the use of a deployment. That holds for all apps of a preview, because
// its settings can change while a connection is open.
func (tx *Tx) MaySleep(d *deploymentpb.Deployment) bool {
	if d.GetSleepSpec().GetIdle() != nil || !d.IsAwake() {
		return true
	}
	return !d.GetDatabase() && tx.Preview(d.GetApp().GetProject(), d.GetApp().GetWorkspace()) != nil
}

// SleepObstacle says why a deployment cannot sleep however long it is unused, or returns "".
func (tx *Tx) SleepObstacle(d *deploymentpb.Deployment) string {
	isUDP := func(p *deploymentpb.PortSpec) bool { return p.GetProtocol() == deploymentpb.UDP }
	cannotSleep := func(i *deploymentpb.Instance) bool { return !i.GetCanSleep() }
	switch {
	case !d.GetEntrypoint():
		return "it runs without the entrypoint"
	case d.GetSleepSpec().GetObstacle() != "":
		return d.GetSleepSpec().GetObstacle()
	case slices.ContainsFunc(d.GetPorts(), isUDP):
		return "the servers do not see the traffic at its UDP port"
	case slices.ContainsFunc(tx.AttachedInstances(d.GetId()), cannotSleep):
		return "its image has an init system, or an entrypoint from before release 0.3"
	}
	return ""
}

// ActiveDeployments lists the deployments of apps that have instances or should have some, in the workspace of ref.
func (tx *Tx) ActiveDeployments(ref *apppb.Ref) []*deploymentpb.Deployment {
	workspace := &apppb.Ref{Project: ref.GetProject(), Workspace: ref.GetWorkspace()}
	return slices.DeleteFunc(tx.AppDeployments(workspace, false, 0), func(d *deploymentpb.Deployment) bool {
		serves := d.GetInstances() > 0 && tx.ServingDeployment(d.GetApp()).GetId() == d.GetId()
		begins := d.GetStatus() == deploymentpb.Status_STATUS_RUNNING
		return d.IsOver() || !serves && !begins && len(tx.AttachedInstances(d.GetId())) == 0
	})
}

// MayCall reports whether a deployment may need another one of its workspace. No node sees such calls, so the callee
// must be awake whenever the caller is. An app without a hostname can only be there for the others.
func (tx *Tx) MayCall(caller, callee *deploymentpb.Deployment) bool {
	switch {
	case tx.previewIdle(caller.GetApp()) > 0:
		return caller.GetId() != callee.GetId()
	case caller.GetApp().GetApp() == callee.GetApp().GetApp():
		return false
	}
	return namesApp(caller, callee) || callee.GetService().GetWorker() || !tx.HasHost(callee.GetApp())
}

// namesApp reports whether the configuration of a deployment names the app of another.
func namesApp(caller, callee *deploymentpb.Deployment) bool {
	app := callee.GetApp().GetApp()
	return slices.Contains(caller.GetUses(), app) || slices.Contains(caller.GetSleepSpec().GetAfter(), app)
}

// WithCallees returns a deployment, followed by those that it may call directly or through others.
func (tx *Tx) WithCallees(d *deploymentpb.Deployment) []*deploymentpb.Deployment {
	found := []*deploymentpb.Deployment{d}
	seen := map[string]bool{d.GetId(): true}
	active := tx.ActiveDeployments(d.GetApp())
	for n := 0; n < len(found); n++ {
		for _, other := range active {
			if !seen[other.GetId()] && tx.MayCall(found[n], other) {
				seen[other.GetId()] = true
				found = append(found, other)
			}
		}
	}
	return found
}

// StartsAfterSleep reports whether a deployment has been woken, and its instances are neither ready nor failing yet.
func (tx *Tx) StartsAfterSleep(d *deploymentpb.Deployment) bool {
	if d.GetSleep().GetNap() == 0 || !d.IsAwake() {
		return false
	}
	starts := false
	for _, i := range tx.AttachedInstances(d.GetId()) {
		if InstanceWakes(d, i) {
			starts = true
		} else if i.GetPhase() == deploymentpb.Phase_PHASE_READY {
			return false
		}
	}
	return starts
}

// InstanceWakes reports whether an instance of a deployment that is awake still sleeps, or starts after its sleep.
func InstanceWakes(d *deploymentpb.Deployment, i *deploymentpb.Instance) bool {
	if d.GetSleep().GetNap() == 0 || i.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
		return false
	}
	sinceWoken := i.GetPhaseSince().AsTime().Sub(d.GetSleep().GetSince().AsTime())
	starts := i.GetPhase() == deploymentpb.Phase_PHASE_STARTING && sinceWoken < MaxWaking
	return starts || !i.HasWoken(d) || i.GetPhase() == deploymentpb.Phase_PHASE_ASLEEP
}

// Waking reports whether users of a deployment that has been woken should still wait, for it or for an app that it may
// call. They do not wait for a worker that nobody names and nothing checks: it takes seconds only to count as ready.
func (tx *Tx) Waking(d *deploymentpb.Deployment) bool {
	if d.GetSleep().GetNap() == 0 || !d.IsAwake() {
		return false
	}
	group := tx.WithCallees(d)
	return slices.ContainsFunc(group, func(callee *deploymentpb.Deployment) bool {
		isChecked := !callee.GetService().GetWorker() || callee.GetService().GetHealth() != nil
		isNamed := slices.ContainsFunc(group, func(caller *deploymentpb.Deployment) bool {
			return namesApp(caller, callee)
		})
		return (callee == d || isChecked || isNamed) && tx.StartsAfterSleep(callee)
	})
}
