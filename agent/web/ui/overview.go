package ui

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
)

// overview is the page of all apps.
type overview struct {
	Attention []notice
	Running   []*jobpb.Job
	Projects  []project
}

// notice is something that somebody should look at.
type notice struct {
	state
	What, Why, Path string
}

// project is the apps of a project.
type project struct {
	Name string
	Apps []*deploymentpb.AppStatus
}

// failedFor is how long a failed job stands on the first page, unless the app works again.
const failedFor = 24 * time.Hour

func loadOverview(v *view) (any, error) {
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, &deploymentpb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	members, err := clusterpb.NewClusterClient(v.conn).Members(v.ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return nil, err
	}
	jobs, err := jobpb.NewJobServiceClient(v.conn).List(v.ctx, &jobpb.ListRequest{PageSize: jobsShown})
	if err != nil {
		return nil, err
	}
	databases, err := listDatabases(v)
	if err != nil {
		return nil, err
	}
	page := &overview{}
	for _, m := range members.GetMembers() {
		if s := memberState(m); s.Kind != "ok" {
			page.Attention = append(page.Attention, notice{s, "Server " + m.GetNode().GetName(), s.Word, "/cluster"})
		}
	}
	for _, app := range status.GetApps() {
		if n := len(page.Projects); n == 0 || page.Projects[n-1].Name != app.GetApp().GetProject() {
			page.Projects = append(page.Projects, project{Name: app.GetApp().GetProject()})
		}
		last := &page.Projects[len(page.Projects)-1]
		last.Apps = append(last.Apps, app)
		if s := appState(app); s.Kind == "warning" || s.Kind == "failure" {
			page.Attention = append(page.Attention, notice{s, appName(app.GetApp()), s.Word, appPath(app.GetApp())})
		}
		for _, why := range app.GetWarnings() {
			page.Attention = append(page.Attention, notice{warning(""), appName(app.GetApp()), why, warningPath(app.GetApp(), why)})
		}
	}
	page.addDatabases(databases)
	page.addJobs(v, jobs.GetJobs())
	return page, nil
}

// addJobs adds the jobs that run, and those that were the last of their apps and have failed.
func (o *overview) addJobs(v *view, newestFirst []*jobpb.Job) {
	seen := map[string]bool{}
	for _, job := range newestFirst {
		spec := job.GetSpec()
		app := fmt.Sprintf("%s/%s/%s", spec.GetProject(), spec.GetApp(), spec.GetWorkspace())
		if spec.BesideApps() && job.GetEndedAt() != nil {
			continue // the status of its volume says whether that matters
		}
		switch {
		case job.GetState() == jobpb.State_STATE_QUEUED, job.GetState() == jobpb.State_STATE_RUNNING:
			o.Running = append(o.Running, job)
		case !seen[app] && job.GetState() == jobpb.State_STATE_FAILED && v.now.Sub(job.GetEndedAt().AsTime()) < failedFor:
			o.Attention = append(o.Attention, notice{failure(""), jobTitle(job), "failed " + ago(v, job.GetEndedAt()) + ": " + firstLine(job.GetError()), "/jobs/" + job.GetId()})
		}
		seen[app] = true
	}
}

// memberState is the state of a server.
func memberState(m *clusterpb.Member) state {
	switch {
	case m.GetGossip() != "alive":
		return failure("Does not respond")
	case m.GetNode().GetDrainedAt() != nil:
		return warning("Drained: clients are moved to other servers")
	case m.GetSuffrage() != "voter":
		return busy("Joining: it has no vote yet")
	case m.GetLeader():
		return usual("Leader")
	}
	return usual("Follower")
}

// host returns the host of a URL, which is enough of it in lists.
func host(address string) string {
	if parsed, err := url.Parse(address); err == nil && parsed.Host != "" {
		return parsed.Host + strings.TrimSuffix(parsed.Path, "/")
	}
	return address
}
