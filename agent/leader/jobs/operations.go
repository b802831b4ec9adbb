package jobs

import (
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// operations holds the names of the apps and volumes that jobs work on or wait for. The name ""
// stands for all apps of the project.
type operations map[scope]map[string]bool

// scope is a namespace of operations: the apps or the volumes of a project in one workspace.
type scope struct {
	project, workspace string
	volumes            bool // the names in this scope are those of volumes
	machines           bool // the scope is taken by a job about a machine
	rehearsals         bool // the scope is taken by an update that rehearses first
}

// newOperations returns the apps of the running jobs and of those that are being
// assigned.
func newOperations(running []*jobpb.Job, assigning map[string]Assignment) operations {
	ops := operations{}
	for _, job := range running {
		ops.add(job.GetSpec())
	}
	for _, a := range assigning {
		ops.add(a.Job.GetSpec())
	}
	return ops
}

// add adds the apps of a job and reports whether all of them were free.
func (ops operations) add(spec *jobpb.Spec) bool {
	// An update that cannot start must not keep those of other workspaces from rehearsing.
	return ops.addApps(spec) && (!spec.GetRehearseFirst() || ops.take(scope{rehearsals: true}, ""))
}

func (ops operations) addApps(spec *jobpb.Spec) bool {
	if !spec.IsExclusive() {
		return true
	}
	apps := scope{project: spec.GetProject(), workspace: spec.GetWorkspace()}
	volumes := scope{project: spec.GetProject(), workspace: spec.GetWorkspace(), volumes: true}
	if spec.BacksUpWorkspace() {
		return !state.UsesRepositories(spec) || ops.take(volumes, "")
	}
	if state.UsesRepositories(spec) && !spec.AboutVolume() && ops[volumes][""] {
		return false // A backup of the workspace runs.
	}
	// The job takes its app even if its volume is not free, so that newer jobs do not overtake it.
	volumeFree := !spec.AboutVolume() || ops.take(volumes, spec.GetVolume())
	appFree := spec.BesideApps() || ops.take(apps, spec.GetApp())
	machines := scope{machines: true}
	if spec.AboutMachine() && appFree {
		ops.take(machines, "")
	}
	instancesFree := !spec.ChangesInstances() || len(ops[machines]) == 0
	return volumeFree && appFree && instancesFree
}

// take adds a name and reports whether it was free.
func (ops operations) take(in scope, name string) bool {
	taken := ops[in]
	if taken == nil {
		taken = map[string]bool{}
		ops[in] = taken
	}
	free := !taken[""] && !taken[name]
	if name == "" {
		free = len(taken) == 0
	}
	taken[name] = true
	return free
}
