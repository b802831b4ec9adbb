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
	// MachineCheck says whether any one machine can go off. It is nil if the servers have not checked that.
	MachineCheck *deploymentpb.MachineCheck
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

// failedFor is how long a failed job stays on the first page, unless a newer job of its app follows.
const failedFor = 24 * time.Hour

func loadOverview(v *view) (any, error) {
	request := &deploymentpb.StatusRequest{CheckMachines: true}
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, request)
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
	page := &overview{MachineCheck: status.GetMachineCheck()}
	for _, m := range members.GetMembers() {
		if s := memberState(m); s.Kind != "ok" {
			page.Attention = append(page.Attention, notice{s, "Server " + m.GetNode().GetName(), s.Word, "/cluster"})
		}
	}
	for _, app := range status.GetApps() {
		ref := app.GetApp()
		// The apps are sorted by project.
		if n := len(page.Projects); n == 0 || page.Projects[n-1].Name != ref.GetProject() {
			page.Projects = append(page.Projects, project{Name: ref.GetProject()})
		}
		last := &page.Projects[len(page.Projects)-1]
		last.Apps = append(last.Apps, app)
		if s := appState(app); s.needsAttention() {
			page.Attention = append(page.Attention, notice{s, appName(ref), s.Word, appPath(ref)})
		}
		for _, why := range app.GetWarnings() {
			page.Attention = append(page.Attention, notice{warning(""), appName(ref), why, warningPath(ref, why)})
		}
	}
	page.addDatabases(databases)
	page.addJobs(v, jobs.GetJobs())
	return page, nil
}

// addJobs adds the jobs that are queued or running, and the failed jobs that were the last jobs of their apps.
func (o *overview) addJobs(v *view, newestFirst []*jobpb.Job) {
	seen := map[string]bool{}
	for _, job := range newestFirst {
		spec := job.GetSpec()
		app := fmt.Sprintf("%s/%s/%s", spec.GetProject(), spec.GetApp(), spec.GetWorkspace())
		if spec.BesideApps() && job.GetEndedAt() != nil {
			continue // The status of the job's volume says whether its result matters.
		}
		failedRecently := job.GetState() == jobpb.State_STATE_FAILED && v.now.Sub(job.GetEndedAt().AsTime()) < failedFor
		switch {
		case job.GetState() == jobpb.State_STATE_QUEUED, job.GetState() == jobpb.State_STATE_RUNNING:
			o.Running = append(o.Running, job)
		case failedRecently && !seen[app]:
			o.Attention = append(o.Attention, notice{
				state: failure(""),
				What:  jobTitle(job),
				Why:   "failed " + ago(v, job.GetEndedAt()) + ": " + firstLine(job.GetError()),
				Path:  "/jobs/" + job.GetId(),
			})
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

// host returns a URL without its scheme, which is enough in lists.
func host(address string) string {
	if parsed, err := url.Parse(address); err == nil && parsed.Host != "" {
		return parsed.Host + strings.TrimSuffix(parsed.Path, "/")
	}
	return address
}
