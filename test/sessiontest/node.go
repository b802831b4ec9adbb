// Package sessiontest gives tests nodes that instances can attach to, several
// with the same state, and entrypoints that tests control by hand.
package sessiontest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/edge/accesslog"
	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/entrypoint"
	"waypoint/rpc/node"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
)

// Node is a node that instances can attach to. Several nodes of one fixture share
// its state, as if replication took no time.
type Node struct {
	*instance.Registry
	*exec.Sessions
	Requests accesslog.Log // that the node's URL service has answered
	ID       string
	Server   *rpctest.Server

	t      testing.TB
	f      *rpctest.Fixture
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// Config is what tests may change about a node.
type Config struct {
	instance.Config
	ExecTimeout time.Duration
}

// NewNode starts a node that ends with the test. Change may be nil. Services are
// made for the node before its server starts.
func NewNode(t testing.TB, f *rpctest.Fixture, change func(*Config), services ...func(*Node) rpctest.Service) *Node {
	t.Helper()
	n := &Node{ID: ids.New(), t: t, f: f}
	cfg := Config{Config: instance.Config{Open: f.Keyring.Open, Node: attach.Node{
		ID: n.ID, BootID: ids.New(), Store: f.Store, Applier: f, Logger: f.Logger,
		Servers:      func() []string { return []string{"a:9701", "b:9701", "c:9701"} },
		OtherServers: func() []string { return []string{"b:9701", "c:9701"} },
	}}}
	if change != nil {
		change(&cfg)
	}
	n.Registry = instance.New(cfg.Config)
	n.Sessions = exec.New(exec.Config{Node: cfg.Node, Instances: n.Registry, Timeout: cfg.ExecTimeout})
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(t.Context())
	for _, run := range []func(context.Context) error{n.Registry.Run, n.Sessions.Run} {
		n.done.Go(func() {
			if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				t.Errorf("run: %v", err)
			}
		})
	}
	list := []rpctest.Service{entrypoint.New(n, n), node.New(node.Config{Instances: n, Sessions: n, Requests: &n.Requests})}
	for _, service := range services {
		list = append(list, service(n))
	}
	n.Server = f.Serve(list...)
	n.Server.DialNode(n.ID) // lists it in the membership
	t.Cleanup(n.Stop)
	return n
}

// Stop ends the node and its streams.
func (n *Node) Stop() {
	n.Server.Stop()
	n.StopInstances()
}

// StopInstances ends what is attached to the node. Its server keeps running.
func (n *Node) StopInstances() {
	n.cancel()
	n.done.Wait()
}

// Peers connects nodes.
type Peers struct {
	mu    sync.Mutex
	conns map[string]grpc.ClientConnInterface
}

// Connect lets other nodes call this one as the node with id from.
func (p *Peers) Connect(n *Node, from string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		p.conns = map[string]grpc.ClientConnInterface{}
	}
	p.conns[n.ID] = n.Server.DialNode(from)
}

// Peer returns a connection to a node.
func (p *Peers) Peer(nodeID string) (grpc.ClientConnInterface, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn := p.conns[nodeID]; conn != nil {
		return conn, nil
	}
	return nil, errs.New(errs.Unavailable, "node %s cannot be reached", nodeID)
}

// Ref is the app of the tests' deployments.
func Ref() *apppb.Ref {
	return &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
}

// Deploy makes a deployment of Ref with entrypoints and returns its id and the
// text of a token for it.
func Deploy(f *rpctest.Fixture) (id, token string) { return DeployService(f, nil) }

// DeployService is like Deploy, for an app with the given url and health blocks.
func DeployService(f *rpctest.Fixture, service *deploymentpb.Service) (id, token string) {
	if f.Store.Read().Project("shop") == nil {
		f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	}
	id = ids.New()
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: id, App: Ref(), Plugin: "noop", Instances: 1, Entrypoint: true, Service: service},
		Token:      &authpb.Token{Id: ids.New(), Subject: id},
	}})
	_, token = f.Token(authpb.TokenKind_TOKEN_KIND_ENTRYPOINT, id)
	return id, token
}

// SetConfig sets a variable of the app.
func SetConfig(t testing.TB, f *rpctest.Fixture, name, value string) {
	t.Helper()
	scope := &configpb.Scope{Project: "shop", App: "web"}
	sealed, err := f.Keyring.Seal([]byte(value), state.ConfigAAD(&configpb.Scope{Project: "shop", App: "web"}, name), ids.New())
	if err != nil {
		t.Fatal(err)
	}
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		{Scope: scope, Name: name, Sealed: sealed},
	}}})
}

// RefuseLarge makes the cluster refuse commands that do not fit into a log entry.
func RefuseLarge(f *rpctest.Fixture) {
	f.OnApply(func(cmd *commandpb.Command) error {
		if size := proto.Size(cmd); size > 500<<10 {
			return errs.New(errs.Exhausted, "the change is too large: %d bytes", size)
		}
		return nil
	})
}

// PanicStream is a stream that panics in Send, and in Recv once it has returned
// First.
type PanicStream[Up, Down any] struct{ First *Up }

// Send panics.
func (s *PanicStream[Up, Down]) Send(*Down) error { panic("defect") }

// Recv returns First once.
func (s *PanicStream[Up, Down]) Recv() (*Up, error) {
	if s.First == nil {
		panic("defect")
	}
	first := s.First
	s.First = nil
	return first, nil
}
