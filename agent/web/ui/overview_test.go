package ui

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/usagepb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	tables "waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/auth"
	"waypoint/rpc/call"
	"waypoint/rpc/deployment"
	rpcmachine "waypoint/rpc/machine"
	rpcproject "waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// fleet is a cluster of the machines a, b and c, whose state the test writes row by row.
type fleet struct {
	*node
	store *tables.Store
	off   atomic.Value // the name of the machine that is off
}

func (f *fleet) Members() (members []*clusterpb.Member) {
	for i, name := range []string{"a", "b", "c"} {
		node := &clusterpb.Node{Id: name, Name: name, Addr: fmt.Sprintf("192.0.2.%d:9701", i+1)}
		member := &clusterpb.Member{Node: node, Gossip: "alive", Suffrage: "voter", Leader: i == 0}
		if f.off.Load() == name {
			member.Gossip = "dead"
		}
		members = append(members, member)
	}
	return members
}

func (f *fleet) Register(r grpc.ServiceRegistrar) {
	jobpb.RegisterJobServiceServer(r, noJobs{})
}

type noJobs struct {
	jobpb.UnimplementedJobServiceServer
}

func (noJobs) List(context.Context, *jobpb.ListRequest) (*jobpb.ListResponse, error) {
	return &jobpb.ListResponse{}, nil
}

func startFleet(t *testing.T) *fleet {
	f := &fleet{node: &node{Fixture: rpctest.New(t), t: t}, store: tables.New()}
	rows := call.NewState(f.store, f.Fixture)
	noUsage := func(context.Context, *usagepb.ListRequest) (*usagepb.ListResponse, error) { return nil, nil }
	f.server = f.Serve(f, noServers{},
		auth.New(auth.Config{State: f.State()}),
		deployment.New(deployment.Config{State: rows, Servers: f.Servers, URL: f.URL, Members: f.Members}),
		rpcmachine.New(rpcmachine.Config{State: rows, Roster: f, Now: time.Now, Usage: noUsage}),
		rpcproject.New(rpcproject.Config{State: rows}),
	)
	for _, token := range f.Store.Read().Tokens() {
		writeRow(f, token) // Tokens decide which problems their users see.
	}
	facts := &machinepb.Facts{Cpus: 4, CpuPercent: proto.Uint32(12), MemoryBytes: 8 << 30, MemoryAvailableBytes: 6 << 30}
	for _, member := range f.Members() {
		name := member.GetNode().GetName()
		writeRow(f, member.GetNode())
		writeRow(f, &machinepb.Machine{Name: name, Server: name, Facts: facts, ReportedAt: timestamppb.Now()})
		f.setRunner(name, runnerpb.State_STATE_ATTACHED)
	}
	return f
}

func writeRow[M tables.Row](f *fleet, row M) {
	entry := f.store.Begin()
	w := entry.Command()
	tables.Put(w, row)
	w.Commit()
	entry.Commit(f.store.Meta().Index+1, time.Now())
}

func (f *fleet) setRunner(machine string, s runnerpb.State) {
	const role = runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	writeRow(f, &runnerpb.Runner{Id: machine, Host: machine, State: s, SwarmRole: role, ChangedAt: timestamppb.Now()})
}

// run deploys the app web of a project, with an instance on each machine. Without machines, its instance is missing.
func (f *fleet) run(project string, machines ...string) {
	ref := &apppb.Ref{Project: project, App: "web", Workspace: "default"}
	d := &deploymentpb.Deployment{
		Id: ids.New(), App: ref, Sequence: 1, Plugin: "docker", Status: deploymentpb.Status_STATUS_SUCCEEDED,
		Instances: uint32(max(1, len(machines))), Entrypoint: true,
	}
	writeRow(f, &projectpb.Project{Name: project, Apps: []*projectpb.App{{Name: "web"}}})
	writeRow(f, &commandpb.Counters{App: ref})
	writeRow(f, d)
	for _, name := range machines {
		instance := &deploymentpb.Instance{
			Id: ids.New(), App: ref, DeploymentId: d.GetId(), Machine: name, ChangedAt: timestamppb.Now(),
			State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, Phase: deploymentpb.Phase_PHASE_READY,
		}
		if f.off.Load() == name {
			instance.State = deploymentpb.InstanceState_INSTANCE_STATE_LOST
		}
		writeRow(f, instance)
	}
}

// startPage returns the words of the start page, without its markup.
func (b *visitor) startPage() string { return b.words("/") }

func (b *visitor) words(path string) string {
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(b.get(path, http.StatusOK), " ")
	return strings.Join(strings.Fields(text), " ")
}

func TestThePagesSayWhatWouldMove(t *testing.T) {
	f := startFleet(t)
	f.run("shop", "a", "b")
	b := f.open(f.User)
	b.has(b.startPage(), true, "Everything is all right Any one machine can fail safely.", "a In service CPU 12% · Memory 25%")
	b.has(b.words("/cluster"), true, "a Leader In service CPU 12% of 4 CPUs Memory 25% of 8 GiB shop/web 1 instance → moves to",
		"If a fails: nothing stops, 1 would move", "No apps or data are here. If c fails: nothing stops")
	f.run("blog", "c")
	b.has(b.startPage(), true, "Everything is all right")
	b.has(b.words("/cluster"), true, "If c fails: a pause of about 45s")
	b.has(b.startPage(), false, "▲")
	local := proto.CloneOf(f.store.Read().DefaultDeployment(&apppb.Ref{Project: "blog", App: "web", Workspace: "default"}))
	local.Plugin, local.Host = "local", "c"
	writeRow(f, local)
	b.has(b.startPage(), true, "▲ Everything is running, as long as no machine fails",
		"▲ Not every machine can fail safely", "If c fails: ▲ something stops")
}

func TestTheStartPageShowsACauseInsteadOfItsSymptoms(t *testing.T) {
	f := startFleet(t)
	f.off.Store("c")
	f.setRunner("c", runnerpb.State_STATE_DETACHED)
	f.run("shop", "a", "b", "c")
	b := f.open(f.User)
	b.has(b.startPage(), true, "Everything is running without machine c", "Machine c ", "app shop/web", "c ✕ Down")
	b.has(b.startPage(), false, "Needs attention", "If c fails")
	f.run("wiki")
	b.has(b.startPage(), true, "2 things need attention", "Needs attention ✕ wiki/web")
	f.run("blog", "c")
	b.has(b.startPage(), true, "Something is down", "Down app blog/web")
}

func TestAProjectShowsOnlyTheCausesThatConcernIt(t *testing.T) {
	f := startFleet(t)
	f.off.Store("c")
	f.setRunner("c", runnerpb.State_STATE_DETACHED)
	f.run("shop", "a", "c")
	f.run("blog", "c")
	f.run("wiki", "a")
	b := f.open(f.User)
	for _, path := range []string{"/p/shop", "/p/shop/web"} {
		page := b.get(path, http.StatusOK)
		b.has(page, true, "Machine c ", "app shop/web (1 of 2")
		b.has(page, false, "blog/web", "the servers (")
	}
	b.has(b.get("/p/wiki", http.StatusOK), false, "Machine c ")
	b.has(b.get("/p/shop?workspace=staging", http.StatusOK), false, "Machine c ")
}

func TestTheRowOfAVolumeSaysWhatIsWrong(t *testing.T) {
	volume := &volumepb.Volume{Project: "shop", Volume: &deploymentpb.Volume{Name: "files", Host: "b"}, Problem: "much text"}
	subject := &deploymentpb.Subject{Kind: "volume", App: refOfVolume(volume)}
	cards := projectCards{}
	cards.addVolume(volume)
	cards.mark(&attention{problems: []*deploymentpb.Problem{{Subject: subject, Detail: "the copy on a does not answer"}}})
	equal(t, cards["shop"].Rows[0].State.Word, "on b; the copy on a does not answer")

	cards.addVolume(volume)
	cards.mark(&attention{problems: []*deploymentpb.Problem{{Subject: subject, Title: "Behind", Detail: "a full store", Cause: "disk/"}}})
	equal(t, cards["shop"].Rows[1].State.Word, "on b; Behind")
}

type bootingServer struct {
	projectpb.UnimplementedProjectServiceServer
}

func (bootingServer) ListProjects(context.Context, *projectpb.ListProjectsRequest) (*projectpb.ListProjectsResponse, error) {
	return nil, errs.New(errs.Unavailable, `connection error: desc = "transport: Error while dialing"`)
}

func TestTheStartPageWaitsForServersInPlainWords(t *testing.T) {
	answer := newBrowser(t, authpb.Role_ROLE_VIEWER, func(r grpc.ServiceRegistrar) {
		projectpb.RegisterProjectServiceServer(r, bootingServer{})
		jobpb.RegisterJobServiceServer(r, noJobs{})
	}).get("/")
	page, err := io.ReadAll(answer.Body)
	must.NoError(t, err)
	if !strings.Contains(string(page), "No server responds yet") || strings.Contains(string(page), "transport") {
		t.Errorf("the page is:\n%s", page)
	}
	equal(t, answer.Header.Get("Refresh"), "5")
}

func TestAnEmptyClusterLeadsDevelopersToANewProject(t *testing.T) {
	f := startFleet(t)
	b := f.open(f.User)
	b.has(b.get("/", http.StatusOK), true, "Deploy your first project", `href="/new"`)
	viewer := f.open(f.UserWith(authpb.Role_ROLE_VIEWER))
	viewer.has(viewer.get("/", http.StatusOK), false, `href="/new"`)
	writeRow(f, &projectpb.Project{Name: "shop"})
	b.has(b.startPage(), true, "shop Nothing is deployed yet.")
}

func TestTheStartPageOfManyProjectsIsSmall(t *testing.T) {
	f := startFleet(t)
	for i := range 199 {
		f.run(fmt.Sprintf("shop-%03d", i), "a", "b", "c")
	}
	f.run("wiki")
	b := f.open(f.User)
	page := b.get("/", http.StatusOK)
	b.has(page, true, `id="project-wiki"`, `href="/p/shop-198"`, "and 191 more")
	if len(page) > 60_000 {
		t.Errorf("the page has %d bytes", len(page))
	}
}

func TestASparklineShowsRequestsAndErrors(t *testing.T) {
	line := newSparkline(&usagepb.Traffic{Requests: []uint64{40, 10, 0}, Errors: []uint64{0, 4, 0}})
	equal(t, fmt.Sprint(*line), "{2 M0,100 0,0 1,75 2,75V100 M1,100v-10 50 requests 4 errors}")
	if line := newSparkline(&usagepb.Traffic{Requests: []uint64{0, 0}}); line != nil {
		t.Errorf("an app without requests has the chart %v", line)
	}
}

// noServers lets the cluster's page show only its machines.
type noServers struct {
	clusterpb.UnimplementedClusterServer
	runnerpb.UnimplementedRunnerServiceServer
}

func (s noServers) Register(r grpc.ServiceRegistrar) {
	clusterpb.RegisterClusterServer(r, s)
	runnerpb.RegisterRunnerServiceServer(r, s)
}

func (noServers) Members(context.Context, *clusterpb.MembersRequest) (*clusterpb.MembersResponse, error) {
	return &clusterpb.MembersResponse{}, nil
}

func (noServers) List(context.Context, *runnerpb.ListRequest) (*runnerpb.ListResponse, error) {
	return &runnerpb.ListResponse{}, nil
}
