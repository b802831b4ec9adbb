package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// appDestroy forgets an app and everything that was recorded for it. Its volumes and their backups stay,
// because they belong to the project.
func appDestroy(o *op, c *commandpb.AppDestroy) (*commandpb.Result, error) {
	if c.GetApp() == "" {
		return nil, errs.New(errs.Invalid, "the app to delete needs a name")
	}
	if err := o.checkApp(c.GetProject(), c.GetApp()); err != nil {
		return nil, err
	}
	if err := checkNoSharedHosts(o, c.GetProject(), c.GetApp()); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.Project(c.GetProject()))
	for _, b := range row.GetBackups() {
		if b.GetApp().GetApp() == c.GetApp() {
			return nil, errs.New(errs.Conflict, "app %q has backups of volumes, "+
				"which could not be restored without it: give their volumes to another app first", c.GetApp())
		}
	}
	if err := forget(o, &apppb.Ref{Project: c.GetProject(), App: c.GetApp()}); err != nil {
		return nil, err
	}
	row.Apps = slices.DeleteFunc(row.Apps, func(a *projectpb.App) bool { return a.GetName() == c.GetApp() })
	row.Version++
	row.UpdatedAt = o.now
	state.Put(o.WriteTx, row)
	return done(c.GetProject()), nil
}

// checkNoSharedHosts refuses to forget an app while one of its hostnames has paths, or a path leads to the app.
func checkNoSharedHosts(o *op, project, app string) error {
	for _, host := range o.Hostnames(&apppb.Ref{Project: project}) {
		for _, path := range host.GetPaths() {
			if host.GetApp().GetApp() == app || path.GetApp() == app {
				return errs.New(errs.Conflict,
					"%s%s leads to app %q: remove it first with \"waypoint hostname delete\"",
					host.GetName(), path.GetPath(), path.GetApp())
			}
		}
	}
	return nil
}

// forget deletes the rows of a project, or of one of its apps, in all workspaces. It refuses while the project
// or app has a deployment that is not destroyed, or a job that has not ended.
func forget(o *op, ref *apppb.Ref) error {
	if left := o.Deployments(ref, false, 1); len(left) > 0 {
		app := left[0].GetApp()
		return errs.New(errs.Conflict, "v%d of app %q in workspace %q is not destroyed: "+
			"run \"waypoint destroy -project=%s -app=%[2]s -workspace=%[3]s\" first",
			left[0].GetSequence(), app.GetApp(), app.GetWorkspace(), app.GetProject())
	}
	isOtherApp := func(app string) bool { return ref.GetApp() != "" && app != ref.GetApp() }
	jobs := o.JobsOfProject(ref.GetProject())
	for _, job := range jobs {
		app := job.GetSpec().GetApp()
		// A backup can begin at any time, so it is no obstacle. Its runner stops when the job is gone.
		if !state.JobEnded(job) && !job.GetSpec().SavesCheckpoint() && (app == "" || !isOtherApp(app)) {
			return errs.New(errs.Conflict, "job %s of project %q has not ended: cancel it first",
				job.GetId(), ref.GetProject())
		}
	}
	for _, job := range jobs {
		if !isOtherApp(job.GetSpec().GetApp()) {
			releaseCheckpointOf(o, job)
			deleteJob(o, job)
		}
	}
	dropRecords(o, ref)
	return nil
}

// dropRecords deletes the configuration, the history and the names of a project, or of its app or workspace in ref.
func dropRecords(o *op, ref *apppb.Ref) {
	isOther := func(app, workspace string) bool {
		isOtherWorkspace := ref.GetWorkspace() != "" && workspace != ref.GetWorkspace()
		return isOtherWorkspace || ref.GetApp() != "" && app != ref.GetApp()
	}
	variables := slices.DeleteFunc(o.ProjectVariables(ref.GetProject()), func(v *configpb.Variable) bool {
		return isOther(v.GetScope().GetApp(), v.GetScope().GetWorkspace())
	})
	deleteVariables(o, variables...)
	if ref.GetApp() == "" {
		expireCheckpoints(o, ref.GetProject(), ref.GetWorkspace())
	}
	drop(o, o.Builds(ref, 0))
	drop(o, o.Artifacts(ref, 0))
	drop(o, o.Releases(ref, 0))
	drop(o, o.ExecSessions(ref, "", false, 0))
	drop(o, o.Instances(ref, "", true))
	drop(o, o.Deployments(ref, true, 0))
	counters := slices.DeleteFunc(o.ProjectCounters(ref.GetProject()), func(c *commandpb.Counters) bool {
		return isOther(c.GetApp().GetApp(), c.GetApp().GetWorkspace())
	})
	drop(o, counters)
	if o.active(nodeVersion6) { // An unfinished restore keeps the ports of apps without deployments.
		for _, c := range counters {
			releasePorts(o, c.GetApp())
		}
	}
	drop(o, o.AppRuns(ref))
	drop(o, o.Hostnames(ref))
	sites := slices.DeleteFunc(o.Sites(ref.GetProject()), func(s *hostnamepb.Site) bool {
		return isOther(s.GetApp().GetApp(), s.GetApp().GetWorkspace())
	})
	drop(o, sites)
}
