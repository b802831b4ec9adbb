package edge

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/internal/ids"
	"waypoint/internal/need"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

const limit = 20 * time.Second

var web = &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}

// lost is the address of instances on a machine that does not respond.
const lost = "lost"

// inMemory is the address of instances of cluster.simulatedApp.
const inMemory = "memory"

// cluster is one edge, the state, and apps whose instances are HTTP servers.
type cluster struct {
	*rpctest.Fixture
	t    testing.TB
	edge *Edge
	addr string

	tries     chan struct{} // has a value for each connection to a lost machine
	mu        sync.Mutex
	instances map[string]string // id to address; without one it cannot be reached
	making    int               // connections to instances
	// slow is how much longer a connection takes for each other one that is being made, as on a busy machine.
	slow    time.Duration
	givenUp atomic.Int32 // connections that have taken too long

	simulatedApp simulatedApp
	simulated    atomic.Int32 // connections to it
}

// unstarted returns a cluster whose edge does not listen.
func unstarted(t testing.TB, change func(*Config)) *cluster {
	t.Helper()
	c := &cluster{Fixture: rpctest.New(t), t: t, instances: map[string]string{}, tries: make(chan struct{}, 100)}
	cfg := Config{Store: c.Store, Logger: c.Logger, Connect: c.connect, Wait: limit, Port: "9704", Now: time.Now,
		Open:      func(envelope, _ []byte) ([]byte, error) { return envelope, nil },
		AccessKey: func() ([]byte, error) { return []byte("key"), nil },
	}
	if change != nil {
		change(&cfg)
	}
	c.edge = New(cfg)
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	return c
}

func newCluster(t testing.TB, change func(*Config)) *cluster {
	t.Helper()
	c := unstarted(t, change)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	c.addr = listener.Addr().String()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.edge.Run(ctx, listener) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(c.edge.Close(), <-ended); err != nil {
			t.Error(err)
		}
	})
	return c
}

func (c *cluster) connect(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error) {
	c.mu.Lock()
	addr := c.instances[deploymentpb.JoinAppPort(instance.GetId(), port)]
	busy := c.slow * time.Duration(c.making)
	c.making++
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.making--
	}()
	select {
	case <-time.After(busy):
	case <-ctx.Done():
		c.givenUp.Add(1)
		return nil, ctx.Err()
	}
	switch addr {
	case "":
		return nil, errors.New("connection refused")
	case inMemory:
		c.simulated.Add(1)
		conn, app := net.Pipe()
		go c.simulatedApp.serve(app)
		return conn, nil
	case lost:
		c.tries <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
}

// deploy records a deployment, without instances.
func (c *cluster) deploy(id string, service *deploymentpb.Service) {
	c.t.Helper()
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: id, App: web, Entrypoint: true, Service: service}, Token: &authpb.Token{Id: ids.New()},
	}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: id}})
}

// release makes a deployment the one that serves.
func (c *cluster) release(deployment string) {
	c.t.Helper()
	id := ids.New()
	c.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{Release: &deploymentpb.Release{Id: id, App: web, DeploymentId: deployment}}})
	c.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: id}})
}

// start starts an instance that answers with the handler, and returns its server.
func (c *cluster) start(id, deployment string, handler http.HandlerFunc) *httptest.Server {
	c.t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	c.t.Cleanup(server.Close)
	c.reachable(id, server.Listener.Addr().String())
	c.attach(&deploymentpb.Instance{Id: id, DeploymentId: deployment, ChildPid: 1})
	return server
}

func (c *cluster) reachable(id, addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.instances[id] = addr
}

// attach records an instance as attached, again with each call.
func (c *cluster) attach(row *deploymentpb.Instance) {
	c.t.Helper()
	row = proto.CloneOf(row)
	row.NodeId, row.NodeBoot = c.NodeID, c.BootID
	row.Generation = c.Store.Read().Instance(row.GetId()).GetGeneration() + 1
	c.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: row}})
}

// detach records that an instance is gone.
func (c *cluster) detach(id string) {
	c.t.Helper()
	row := c.Store.Read().Instance(id)
	c.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: &commandpb.InstanceUpdate{
		Id: id, NodeId: row.GetNodeId(), NodeBoot: row.GetNodeBoot(), Generation: row.GetGeneration(),
		State: deploymentpb.InstanceState_INSTANCE_STATE_DETACHED,
	}})
}

// client returns a client that finds every host at the edge.
func (c *cluster) client() *http.Client {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", c.addr)
	}}
	c.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: limit}
}

// get returns the status and the body of a page.
func (c *cluster) get(url string) (int, string) {
	c.t.Helper()
	return c.do(http.MethodGet, url, "")
}

func (c *cluster) do(method, url, body string) (int, string) {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	must.NoError(c.t, err)
	answer, err := c.client().Do(request)
	must.NoError(c.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must.NoError(c.t, err)
	return answer.StatusCode, string(text)
}

// says returns a handler that answers with a text.
func says(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, text) }
}

// app returns what the edge remembers of the app.
func (c *cluster) app() *app {
	c.edge.mu.Lock()
	defer c.edge.mu.Unlock()
	return c.edge.app(web)
}

// program runs a client that "make setup" installs, and returns what it prints, also if it fails: curl can call it an
// error when an answer comes first.
func (c *cluster) program(name string, args ...string) string {
	c.t.Helper()
	need.Programs(c.t, name)
	ctx, cancel := context.WithTimeout(c.t.Context(), wait.Scaled(time.Minute))
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		c.t.Fatal(err)
	}
	return string(out)
}
