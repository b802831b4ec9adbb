package jobs

import (
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
)

// operations are the apps that jobs work on or wait for.
type operations map[place]map[string]bool // the names of the apps; "": all of the project

type place struct {
	project, workspace string
	volumes            bool // the names are those of volumes
}

// newOperations returns the apps of the running jobs and of those that are being
// assigned.
func newOperations(running []*jobpb.Job, assigning map[string]assignment) operations {
	ops := operations{}
	for _, job := range running {
		ops.add(job.GetSpec())
	}
	for _, a := range assigning {
		ops.add(a.job.GetSpec())
	}
	return ops
}

// add adds the apps of a job and reports whether all of them were free.
func (ops operations) add(spec *jobpb.Spec) bool {
	if !state.Exclusive(spec) {
		return true
	}
	free := !spec.AboutVolume() || ops.take(place{spec.GetProject(), spec.GetWorkspace(), true}, spec.GetVolume())
	return (spec.BesideApps() || ops.take(place{spec.GetProject(), spec.GetWorkspace(), false}, spec.GetApp())) && free
}

// take adds a name and reports whether it was free.
func (ops operations) take(at place, name string) bool {
	apps := ops[at]
	if apps == nil {
		apps = map[string]bool{}
		ops[at] = apps
	}
	free := !apps[""] && !apps[name] && (name != "" || len(apps) == 0)
	apps[name] = true
	return free
}
