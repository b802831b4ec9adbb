package ui

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/usagepb"
	"waypoint/api/volumepb"
	"waypoint/internal/task"
)

// overview is the start page. It says whether everything is all right, and whether it would stay so.
type overview struct {
	Headline  state
	Check     state // whether any one machine can go off; empty if the servers cannot say
	Attention *attention
	Running   []*jobpb.Job
	Machines  []machineCard
	Projects  []*projectCard
	Others    []*projectCard // the projects that are only named
}

// overviewFacts are the answers from which the start page is made.
type overviewFacts struct {
	machines   *machinepb.ListResponse
	oneMachine bool // the servers were set up by hand, and share one machine
	apps       []*deploymentpb.AppStatus
	projects   []*projectpb.Project
	databases  []*databasepb.Status
	volumes    []*volumepb.Volume
	servers    []*clusterpb.Member
	jobs       []*jobpb.Job
	traffic    []*usagepb.Traffic
}

func loadOverview(v *view) (any, error) {
	f := &overviewFacts{}
	if err := readTogether(v, f.readStatus, f.readProjects, f.readData, f.readActivity, f.readTraffic); err != nil {
		return nil, err
	}
	page := &overview{Check: checkState(f.machines), Attention: &attention{Causes: f.machines.GetCauses()}}
	if f.oneMachine {
		page.Check = usual("The cluster is on one machine, and stops if that goes off.")
		f.machines.Check = nil
	}
	page.Machines = machineCards(f.machines)
	page.Attention.addMachines(f.machines.GetMachines(), f.servers)
	page.addProjects(f)
	page.Attention.addJobs(v, f.jobs)
	for _, job := range f.jobs {
		if job.GetState() == jobpb.State_STATE_QUEUED || job.GetState() == jobpb.State_STATE_RUNNING {
			page.Running = append(page.Running, job)
		}
	}
	page.Headline = page.Attention.headline()
	if v.Stale() {
		page.Headline = failure("The cluster has no leader")
	}
	return page, nil
}

// readTogether runs reads at the same time. Each gets its own copy of the view, because calls change a view.
func readTogether(v *view, reads ...func(*view) error) error {
	conns := slices.Repeat([]calls{*v.conn}, len(reads))
	group := task.NewGroup(v.ctx)
	for i, read := range reads {
		group.Go("", func(ctx context.Context) error {
			own := *v
			own.ctx = ctx
			own.conn = &conns[i]
			return read(&own)
		})
	}
	err := group.Wait()
	v.conn.stale = slices.ContainsFunc(conns, func(c calls) bool { return c.stale })
	return cmp.Or(err, v.ctx.Err())
}

func (f *overviewFacts) readStatus(v *view) (err error) {
	f.machines, err = listMachines(v, &machinepb.ListRequest{Check: true})
	if err != nil {
		return err
	}
	// Servers that were set up by hand may share one machine. Status tells that by leaving its check out.
	byHand := f.machines != nil && !slices.ContainsFunc(f.machines.GetMachines(), (*machinepb.Status).GetRegistered)
	request := &deploymentpb.StatusRequest{CheckMachines: byHand}
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, request)
	f.apps = status.GetApps()
	f.oneMachine = byHand && status.GetMachineCheck() == nil
	return err
}

func (f *overviewFacts) readProjects(v *view) error {
	answer, err := projectpb.NewProjectServiceClient(v.conn).ListProjects(v.ctx, &projectpb.ListProjectsRequest{})
	f.projects = answer.GetProjects()
	return err
}

func (f *overviewFacts) readData(v *view) (err error) {
	f.volumes, err = listVolumes(v, nil)
	if err != nil {
		return err
	}
	f.databases, err = listDatabases(v, nil)
	return err
}

func (f *overviewFacts) readActivity(v *view) error {
	members, err := clusterpb.NewClusterClient(v.conn).Members(v.ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return err
	}
	f.servers = members.GetMembers()
	jobs, err := jobpb.NewJobServiceClient(v.conn).List(v.ctx, &jobpb.ListRequest{PageSize: jobsShown})
	f.jobs = jobs.GetJobs()
	return err
}

// readTraffic never fails. The page is needed most when something is wrong, and can do without its charts.
func (f *overviewFacts) readTraffic(v *view) error {
	answer, _ := usagepb.NewUsageServiceClient(v.conn).ListTraffic(v.ctx, &usagepb.ListTrafficRequest{})
	f.traffic = answer.GetApps()
	return nil
}

// checkState is the result of the machines' check. It is no warning where users expect nothing better: with a single
// machine, and while a machine is missing.
func checkState(machines *machinepb.ListResponse) state {
	check := machines.GetCheck()
	if check.GetSafe() || len(machines.GetMachines()) <= 1 || len(machines.GetCauses()) > 0 {
		return usual(check.GetSummary())
	}
	return warning(check.GetSummary())
}

// addProjects adds the projects with their apps, databases and volumes, and what needs attention among these.
func (o *overview) addProjects(f *overviewFacts) {
	cards := projectCards{}
	for _, project := range f.projects {
		cards.card(project.GetName()) // A project has no apps before its first job.
	}
	for _, app := range f.apps {
		cards.addApp(app)
		o.Attention.addApp(app)
	}
	for _, database := range f.databases {
		cards.addDatabase(database)
		o.Attention.addDatabase(database)
	}
	for _, volume := range f.volumes {
		cards.addVolume(volume)
		o.Attention.addVolume(volume)
	}
	o.Projects, o.Others = cards.split()
	addSparklines(o.Projects, f.traffic)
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
