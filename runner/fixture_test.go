package runner_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/agent/leader/jobs"
	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/upload/store"
	"waypoint/internal/wait"
	"waypoint/protocol"
	rpccheckpoint "waypoint/rpc/checkpoint"
	rpcconfig "waypoint/rpc/config"
	rpccopies "waypoint/rpc/copies"
	rpcdatabase "waypoint/rpc/database"
	rpcdeployment "waypoint/rpc/deployment"
	rpchostname "waypoint/rpc/hostname"
	rpcjob "waypoint/rpc/job"
	rpcnode "waypoint/rpc/node"
	rpcproject "waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	rpcrunner "waypoint/rpc/runner"
	rpcschedule "waypoint/rpc/schedule"
	"waypoint/rpc/session/attach"
	sessionrunner "waypoint/rpc/session/runner"
	rpcupdate "waypoint/rpc/update"
	rpcupload "waypoint/rpc/upload"
	rpcvolume "waypoint/rpc/volume"
	rpcworkspace "waypoint/rpc/workspace"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/execbuild"
	"waypoint/runner/plugin/noop"
	"waypoint/test/must"
)

const timeout = 20 * time.Second

// fixture is a cluster of nodes that share one state, with the leader's job scheduler.
type fixture struct {
	*rpctest.Fixture
	*testing.T
	lease     time.Duration
	jobs      *jobs.Jobs
	nodes     []*node
	tasks     *tasks
	hostnames *hostnames
	dir       string            // directory of the project
	offline   atomic.Bool       // makes renewals fail
	tokens    map[string]string // by host
}

// node is the server of a node and its runners.
type node struct {
	id      string
	runners *sessionrunner.Registry
	server  *rpctest.Server
	stop    func()
}

// leader applies commands as the leader of term 1.
type leader struct{ *rpctest.Fixture }

func (l leader) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	cmd.Term = 1
	return l.Fixture.Apply(ctx, cmd)
}

func newFixture(t *testing.T, lease time.Duration, nodes int) *fixture {
	t.Helper()
	b := &fixture{Fixture: rpctest.New(t), T: t, lease: lease, tasks: &tasks{}, dir: t.TempDir(), tokens: map[string]string{}}
	b.hostnames = &hostnames{drain: func(string) {}}
	b.jobs = jobs.New(jobs.Config{Store: b.Store, Sealer: b.Keyring, Lease: lease, Margin: lease * 2 / 15, PruneEvery: time.Hour})
	b.background(func(ctx context.Context) { _ = b.jobs.Run(ctx, leader{b.Fixture}) })
	for range nodes {
		b.addNode()
	}
	return b
}

// background runs fn until the returned function is called or the test ends.
func (b *fixture) background(fn func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { fn(ctx) })
	stop = func() { cancel(); wg.Wait() }
	b.Cleanup(stop)
	return stop
}

func (b *fixture) addNode() {
	n := &node{id: b.NodeID}
	if len(b.nodes) > 0 {
		n.id = ids.New()
		b.nodes[0].server.DialNode(n.id) // makes it a member
	}
	n.runners = sessionrunner.New(sessionrunner.Config{
		Node: attach.Node{
			ID: n.id, BootID: b.BootID, Store: b.Store, Applier: b.Fixture, Servers: b.Servers, OtherServers: b.Servers, Logger: b.Logger,
		},
		Lease: b.lease,
		RenewLeases: func(ctx context.Context, renewals []*nodepb.Renewal) ([]bool, error) {
			if b.offline.Load() {
				return nil, errors.New("no leader")
			}
			return b.jobs.Renew(ctx, renewals), nil
		},
		Open: b.Keyring.Open,
	})
	replicated := b.State()
	n.server = b.Serve(
		rpcproject.New(rpcproject.Config{State: replicated, Sealer: b.Keyring}),
		rpcconfig.New(rpcconfig.Config{State: replicated, Sealer: b.Keyring}),
		rpcdeployment.New(rpcdeployment.Config{State: replicated, Servers: b.Servers, URL: b.URL}),
		rpcjob.New(rpcjob.Config{Sealer: b.Keyring, State: replicated, NodeID: n.id, Outputs: n.runners, Peer: b.peer, Waiting: jobs.Waiting}),
		rpcrunner.New(rpcrunner.Config{Keyring: b.Keyring, State: replicated, Runners: n.runners}),
		rpcnode.New(rpcnode.Config{Outputs: n.runners}),
		rpcupload.New(rpcupload.Config{Folders: b.uploads(), State: b.Store, NodeID: n.id, Peer: b.peer, Logger: b.Logger}),
		rpcschedule.New(rpcschedule.Config{State: replicated, Now: time.Now}),
		rpcupdate.New(rpcupdate.Config{State: replicated}),
		rpccheckpoint.New(rpccheckpoint.Config{State: replicated, Now: time.Now}),
		rpccopies.New(rpccopies.Config{State: replicated}),
		rpcdatabase.New(rpcdatabase.Config{State: replicated, Now: time.Now}),
		rpcworkspace.New(rpcworkspace.Config{State: replicated, Keyring: b.Keyring}),
		rpcvolume.New(rpcvolume.Config{State: replicated, Keyring: b.Keyring, Now: time.Now}),
		b.tasks,
		b.hostnames,
		rpchostname.NewSites(rpchostname.Config{State: replicated, Sealer: b.Keyring}),
	)
	// Stop the registry before the server, which waits for its streams.
	n.stop = b.background(func(ctx context.Context) { _ = n.runners.Run(ctx) })
	b.nodes = append(b.nodes, n)
}

func (b *fixture) uploads() *store.Store {
	folders, err := store.Open(store.Config{Dir: b.TempDir(), KeepFree: 1, InUse: func(string) bool { return false }})
	must.NoError(b, err)
	return folders
}

func (b *fixture) peer(id string) (grpc.ClientConnInterface, error) {
	for _, n := range b.nodes {
		if n.id == id {
			return n.server.DialNode(b.nodes[0].id), nil
		}
	}
	return nil, errs.New(errs.Unavailable, "no node %s", id)
}

// cluster is a runner's connection to one node at a time.
type cluster struct {
	mu     sync.Mutex
	dead   atomic.Bool // makes calls fail
	conns  []grpc.ClientConnInterface
	at     int
	before func(method string) error // is called before each call and stream, which its error fails
}

func (c *cluster) now() grpc.ClientConnInterface {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conns[c.at]
}

func (c *cluster) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if c.dead.Load() {
		return errs.New(errs.Unavailable, "no network")
	}
	if err := c.before(method); err != nil {
		return err
	}
	return errs.FromStatus(c.now().Invoke(authorized(ctx), method, args, reply, opts...))
}

// authorized sends the token of client.WithToken, as a client does.
func authorized(ctx context.Context) context.Context {
	if token := client.TokenOf(ctx); token != "" {
		return metadata.AppendToOutgoingContext(ctx, protocol.HeaderAuthorization, "Bearer "+token)
	}
	return ctx
}

func (c *cluster) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.before(method); err != nil {
		return nil, err
	}
	return c.now().NewStream(authorized(ctx), desc, method, opts...)
}

func (c *cluster) Conn() grpc.ClientConnInterface { return c }
func (c *cluster) LearnServers([]string)          {}
func (c *cluster) Current() string                { return "" }
func (c *cluster) Prefer([]string)                {}
func (c *cluster) Rebalance() <-chan struct{}     { return nil }

// Avoid moves to the next node.
func (c *cluster) Avoid(string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = (c.at + 1) % len(c.conns)
}

func (b *fixture) connect(token string) *cluster {
	c := &cluster{before: func(string) error { return nil }}
	for _, n := range b.nodes {
		c.conns = append(c.conns, n.server.Dial(token))
	}
	return c
}

// start starts a remote runner and waits until it is attached.
func (b *fixture) start(change func(*runner.Config)) (r *runner.Runner, stop func()) {
	b.Helper()
	clients := b.connect("")
	config := runner.Config{Client: clients, Name: "r", Host: "here", Slots: 1, Plugins: noopTable(), Logger: b.Logger}
	config.SetReleaseWait(50 * time.Millisecond)
	config.SetUndoWait(50 * time.Millisecond)
	if change != nil {
		change(&config)
	}
	if config.Client == clients {
		clients.conns = b.connect(b.runnerToken(config.Host)).conns
	}
	r = runner.New(config)
	stop = b.background(func(ctx context.Context) { _ = r.Run(ctx) })
	select {
	case <-r.Attached():
	case <-time.After(wait.Scaled(timeout)):
		b.Fatal("the runner is not attached")
	}
	return r, stop
}

// runnerToken returns the token of the runners on a host.
func (b *fixture) runnerToken(host string) string {
	b.Helper()
	if b.tokens[host] == "" {
		_, b.tokens[host] = b.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "runner on "+host)
	}
	return b.tokens[host]
}

func noopTable() *plugin.Table {
	return &plugin.Table{
		Builders:   map[string]plugin.Builder{"exec": execbuild.Builder{}, "noop": noop.Noop{}},
		Registries: map[string]plugin.Registry{"noop": noop.Noop{}},
		Platforms:  map[string]plugin.Platform{"noop": noop.Noop{}},
		Releasers:  map[string]plugin.Releaser{"noop": noop.Noop{}},
	}
}

// builder is a builder with a function of the test.
type builder func(context.Context, *plugin.BuildRequest) error

func (f builder) Build(ctx context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	return &plugin.Artifact{Description: "made"}, f(ctx, req)
}

func withBuilder(f builder) func(*runner.Config) {
	return func(c *runner.Config) { c.Plugins.Builders["test"] = f }
}

// project writes a project file with an app "web" and registers both.
func (b *fixture) project(app string) {
	b.Helper()
	text := "project = \"shop\"\napp \"web\" {\n" + app + "\n}\n"
	must.NoError(b, os.WriteFile(filepath.Join(b.dir, "waypoint.hcl"), []byte(text), 0o600))
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
}

func (b *fixture) client(i int) jobpb.JobServiceClient {
	return jobpb.NewJobServiceClient(b.nodes[i].server.Dial(b.User))
}

func (b *fixture) spec(op jobpb.Operation) *jobpb.Spec {
	return &jobpb.Spec{Operation: op, Project: "shop", App: "web", Workspace: "default", Folder: b.dir}
}

func (b *fixture) submit(spec *jobpb.Spec) string {
	b.Helper()
	answer, err := b.client(0).Submit(context.Background(), &jobpb.SubmitRequest{Spec: spec})
	must.NoError(b, err)
	return answer.GetJob().GetId()
}

func (b *fixture) job(id string) *jobpb.Job { return b.Store.Read().Job(id) }

// ended waits until a job has ended.
func (b *fixture) ended(id string, want jobpb.State) *jobpb.Job {
	b.Helper()
	wait.For(b.T, timeout, "the job to end", func() bool { return b.job(id).GetEndedAt() != nil })
	job := b.job(id)
	if job.GetState() != want {
		b.Fatalf("job is %s: %s", job.GetState(), job.GetError())
	}
	return job
}

// watched is the result of watching a job.
type watched struct {
	text string
	last *jobpb.Job
	err  error
}

// watch follows a job through a node until it has ended.
func (b *fixture) watch(i int, id string, output func(string)) watched {
	var w watched
	stream, err := b.client(i).Watch(context.Background(), &jobpb.WatchRequest{Id: id})
	if err != nil {
		return watched{err: err}
	}
	for {
		answer, err := stream.Recv()
		if err != nil {
			w.err = err
			return w
		}
		if job := answer.GetJob(); job != nil {
			w.last = job
		}
		if len(answer.GetOutput()) > 0 {
			w.text += string(answer.GetOutput())
			if output != nil {
				output(w.text)
			}
		}
	}
}

func (b *fixture) deployments() []*deploymentpb.Deployment {
	return b.Store.Read().Deployments(&apppb.Ref{Project: "shop"}, false, 0)
}

func stateQueued() state.JobFilter {
	return state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED}}
}
