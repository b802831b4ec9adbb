package cluster

import (
	"context"
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/nodepb"
	"waypoint/api/versionpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/loopback"
	"waypoint/test/must"
	"waypoint/version"
)

// patience bounds each wait of a test; only a failing test takes that long.
const patience = 30 * time.Second

// TestMain runs more tests in parallel than there are cores: they mostly wait for
// elections.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// calm are timers for two busy cores under the race detector.
func calm() *Tuning {
	t := WAN()
	m := &t.Membership
	m.Reconcile, m.Promote, m.LostGrace = 50*time.Millisecond, 100*time.Millisecond, 200*time.Millisecond
	m.NoLeader, t.Gossip = time.Second, "local"
	return &t
}

// member is a running node with test versions of the services in package rpc.
type member struct {
	machine *machine
	*Cluster
	t      *testing.T
	cfg    Config
	server *grpc.Server
	lose   *atomic.Bool // answers to joins are lost
	cancel context.CancelFunc
	ended  chan error
	once   sync.Once
	err    error
}

func config(t *testing.T, name string) Config {
	logger := hclog.NewNullLogger()
	if testing.Verbose() {
		logger = hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Debug})
	}
	addr := loopback.AnyPort()
	return Config{
		DataDir: filepath.Join(t.TempDir(), name), Name: name,
		ListenAddr: addr, GossipAddr: addr,
		Build: version.Build(), Logger: logger, Tuning: calm(),
	}
}

// machine is a state machine that can be busy: it applies nothing while its mutex is held.
type machine struct {
	consensus.StateMachine
	busy sync.Mutex
}

func (m *machine) Apply(entry *raft.Log) any {
	m.busy.Lock()
	defer m.busy.Unlock()
	return m.StateMachine.Apply(entry)
}

// run starts the node of an initialized data directory.
func run(t *testing.T, cfg Config, before ...func(*Cluster)) *member {
	t.Helper()
	cfg.Store = state.New()
	machine := &machine{StateMachine: fsm.New(cfg.Store, cfg.Logger)}
	cfg.FSM = machine
	c, err := Open(t.Context(), cfg)
	must.NoError(t, err)
	electIfAlone(t, c.Consensus.Replica)
	for _, fn := range before {
		fn(c)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{Cluster: c, t: t, machine: machine, cfg: cfg, lose: new(atomic.Bool), cancel: cancel, ended: make(chan error, 1)}
	m.server = grpc.NewServer(grpc.Creds(c.GRPCCredentials()))
	nodepb.RegisterNodeServiceServer(m.server, nodeService{c: c})
	clusterpb.RegisterClusterServer(m.server, clusterService{c: c, lose: m.lose})
	versionpb.RegisterVersionServer(m.server, versionService{build: cfg.Build})
	go m.server.Serve(c.GRPCListener())
	go func() { m.ended <- c.Run(ctx) }()
	t.Cleanup(func() { m.stop() })
	return m
}

// electIfAlone spares an only node the wait for a leader: Raft checks for one at once when
// its heartbeat timeout is shortened.
func electIfAlone(t *testing.T, r *consensus.Replica) {
	t.Helper()
	if len(r.Servers()) != 1 {
		return
	}
	timers := r.Raft.ReloadableConfig()
	timers.HeartbeatTimeout--
	must.NoError(t, r.Raft.ReloadConfig(timers))
}

// handOver makes a member the leader. On a busy machine a transfer times out, or another wins.
func handOver(t *testing.T, to *member, others ...*member) {
	t.Helper()
	wait.For(t, patience, to.cfg.Name+" to lead", func() bool {
		for _, m := range others {
			if m != to && m.Consensus.Leading() != nil {
				_ = m.Consensus.TransferLeadershipTo(to.Self.GetId())
			}
		}
		return to.Consensus.Leading() != nil
	})
}

// stop leaves in order.
func (m *member) stop() error {
	m.once.Do(func() {
		m.cancel()
		m.err = <-m.ended
		m.server.Stop()
	})
	return m.err
}

// crash ends the node as a kill would: without transferring leadership or a goodbye.
func (m *member) crash() {
	m.once.Do(func() {
		m.server.Stop()
		m.Consensus.Replica.Fatal.Report(fmt.Errorf("crash"))
		m.err = <-m.ended
		m.cancel()
	})
}

func (m *member) ready() *member {
	m.t.Helper()
	select {
	case <-m.Membership.Ready():
	case err := <-m.ended:
		m.ended <- err // for stop
		m.t.Fatalf("%s ended: %v", m.cfg.Name, err)
	case <-time.After(wait.Scaled(patience)):
		m.t.Fatalf("%s is not ready", m.cfg.Name)
	}
	return m
}

// again runs a stopped or crashed node again, given nothing but its directory.
// Its ports change, since it is configured to use any.
func (m *member) again() *member { return m.at("", "") }

// atHome runs it at its old addresses.
func (m *member) atHome() *member { return m.at(m.Self.GetAddr(), m.gossip.Addr()) }

func (m *member) at(addr, gossipAddr string) *member {
	m.t.Helper()
	cfg := Config{
		DataDir: m.cfg.DataDir, Build: m.cfg.Build, Logger: m.cfg.Logger, Tuning: m.cfg.Tuning,
		ListenAddr: addr, GossipAddr: gossipAddr, RetryJoin: m.cfg.RetryJoin,
	}
	back := run(m.t, cfg)
	back.cfg.Name = m.cfg.Name
	return back
}

func bootstrap(t *testing.T, cfg Config) {
	t.Helper()
	if _, err := Bootstrap(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
}

// first bootstraps and runs a cluster's first node.
func first(t *testing.T, name string, before ...func(*Cluster)) *member {
	t.Helper()
	cfg := config(t, name)
	bootstrap(t, cfg)
	return run(t, cfg, before...).ready()
}

func (m *member) joinToken(lifetime time.Duration) string {
	m.t.Helper()
	return m.joinTokenOf(ids.New(), token.New(), lifetime)
}

func (m *member) joinTokenOf(requestID string, secret token.Secret, lifetime time.Duration) string {
	m.t.Helper()
	resp, err := m.Membership.Admission.CreateJoinToken(m.t.Context(), requestID, m.userToken(), lifetime, 1, secret.Hash())
	must.NoError(m.t, err)
	return resp.GetText() + base64.RawURLEncoding.EncodeToString(secret[:])
}

// userToken is the id of the token that bootstrapping made.
func (m *member) userToken() string { return m.cfg.Store.Read().Tokens()[0].GetId() }

// join adds a node to the cluster.
func (m *member) join(name string) *member {
	m.t.Helper()
	cfg := config(m.t, name)
	must.NoError(m.t, Join(m.t.Context(), cfg, m.joinToken(0)))
	return run(m.t, cfg).ready()
}

// three returns a cluster of three voters.
func three(t *testing.T) []*member {
	t.Helper()
	return threeWith(t, func(*Config) {})
}

// threeWith returns one whose nodes are configured by set as well.
func threeWith(t *testing.T, set func(*Config)) []*member {
	t.Helper()
	var all []*member
	for _, name := range []string{"a", "b", "c"} {
		cfg := config(t, name)
		set(&cfg)
		var err error
		if len(all) == 0 {
			_, err = Bootstrap(t.Context(), cfg)
		} else {
			err = Join(t.Context(), cfg, all[0].joinToken(0))
		}
		must.NoError(t, err)
		all = append(all, run(t, cfg).ready())
	}
	voters(t, all, 3)
	return all
}

func voters(t *testing.T, all []*member, want int) {
	t.Helper()
	for _, m := range all {
		wait.For(t, patience, fmt.Sprintf("%s to see %d voters", m.cfg.Name, want), func() bool {
			n := 0
			for _, p := range m.Membership.Roster.Members() {
				if p.GetSuffrage() == "voter" {
					n++
				}
			}
			return n == want && m.Consensus.LeaderID() != ""
		})
	}
}

// leader returns the node that leads, and the others.
func leader(t *testing.T, all []*member) (*member, []*member) {
	t.Helper()
	i := -1
	wait.For(t, patience, "a leader", func() bool {
		i = slices.IndexFunc(all, func(m *member) bool { return m.Consensus.Leading() != nil })
		return i >= 0
	})
	return all[i], slices.Concat(all[:i], all[i+1:])
}

// project is a command that can be made in any number.
func (m *member) project(name string) *commandpb.Command {
	return &commandpb.Command{
		RequestId: ids.New(), TokenId: commandpb.NodeTokenID(m.Self.GetId()),
		Kind: &commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: name, Apps: []string{"app"}}},
	}
}

func (m *member) apply(name string) *commandpb.Result {
	m.t.Helper()
	res, err := m.Consensus.Apply(m.t.Context(), m.project(name))
	if err != nil {
		m.t.Fatalf("apply on %s: %v", m.cfg.Name, err)
	}
	return res
}

func (m *member) sees(name string) bool { return m.cfg.Store.Read().Project(name) != nil }

// reads checks that a linearizable read finds these projects.
func (m *member) reads(names ...string) {
	m.t.Helper()
	if err := m.Consensus.ReadBarrier(m.t.Context()); err != nil {
		m.t.Fatalf("read on %s: %v", m.cfg.Name, err)
	}
	for _, name := range names {
		if !m.sees(name) {
			m.t.Errorf("%s lacks the change %q", m.cfg.Name, name)
		}
	}
}

// nodeService and clusterService take the place of rpc/node and rpc/cluster.
type nodeService struct {
	nodepb.UnimplementedNodeServiceServer
	c *Cluster
}

// caller returns the id of the node that calls; empty for a stranger.
func (s nodeService) caller(ctx context.Context) string {
	from, _ := peer.FromContext(ctx)
	id, _ := s.c.Peers.PeerIdentity(from.AuthInfo.(pki.AuthInfo).State)
	return id
}

func (s nodeService) Apply(ctx context.Context, req *nodepb.ApplyRequest) (*nodepb.ApplyResponse, error) {
	results, err := s.c.Consensus.ApplyBatch(ctx, s.caller(ctx), req.GetCommands())
	return &nodepb.ApplyResponse{Results: results}, errs.ToStatus(err)
}

func (s nodeService) ReadIndex(ctx context.Context, req *nodepb.ReadIndexRequest) (*nodepb.ReadIndexResponse, error) {
	epoch, index, err := s.c.Consensus.ReadIndex(ctx, s.caller(ctx), req.GetTerm())
	return &nodepb.ReadIndexResponse{Epoch: epoch, Index: index}, errs.ToStatus(err)
}

// Confirm refuses strangers, as package serve does for every method.
func (s nodeService) Confirm(ctx context.Context, req *nodepb.ConfirmRequest) (*nodepb.ConfirmResponse, error) {
	if s.caller(ctx) == "" {
		if err := s.c.Consensus.ReadBarrier(ctx); err != nil {
			return nil, errs.ToStatus(err)
		}
		if s.caller(ctx) == "" {
			_ = grpc.SetTrailer(ctx, metadata.Pairs(protocol.HeaderIndex, protocol.EncodeIndex(s.c.cfg.Store.Index())))
			return nil, errs.ToStatus(errs.New(errs.Unauthenticated, "not a member"))
		}
	}
	resp := s.c.Consensus.Clock.Compare(req)
	resp.CallerAddr = s.c.cfg.Store.Read().Node(s.caller(ctx)).GetAddr()
	if req.GetGossipKey() {
		resp.GossipKey = s.c.Membership.GossipKeys.Current()
	}
	return resp, nil
}

func (s nodeService) Health(ctx context.Context, _ *nodepb.HealthRequest) (*nodepb.HealthResponse, error) {
	view, err := s.c.Membership.Health.Answer(s.caller(ctx))
	return view, errs.ToStatus(err)
}

func (s nodeService) RootKeys(ctx context.Context, req *nodepb.RootKeysRequest) (*nodepb.RootKeysResponse, error) {
	resp, err := s.c.RootKeys.Answer(ctx, req)
	return resp, errs.ToStatus(err)
}

func (s nodeService) Status(ctx context.Context, _ *nodepb.StatusRequest) (*nodepb.StatusResponse, error) {
	if s.caller(ctx) == "" {
		return nil, errs.ToStatus(errs.New(errs.Unauthenticated, "not a member"))
	}
	return &nodepb.StatusResponse{Authority: s.c.Authority.Status()}, nil
}

func (s nodeService) AcceptClock(ctx context.Context, req *clusterpb.AcceptClockRequest) (*clusterpb.AcceptClockResponse, error) {
	resp, err := s.c.Consensus.Clock.AcceptAsLeader(ctx, req)
	return resp, errs.ToStatus(err)
}

func (s nodeService) RemoveNode(ctx context.Context, req *nodepb.RemoveNodeRequest) (*nodepb.RemoveNodeResponse, error) {
	index, err := s.c.Membership.Removal.RemoveAsLeader(ctx, req)
	return &nodepb.RemoveNodeResponse{Index: index}, errs.ToStatus(err)
}

type clusterService struct {
	clusterpb.UnimplementedClusterServer
	c    *Cluster
	lose *atomic.Bool
}

func (s clusterService) Join(ctx context.Context, req *clusterpb.JoinRequest) (*clusterpb.JoinResponse, error) {
	resp, err := s.c.Membership.Admission.AcceptJoin(ctx, req)
	if s.lose.Load() {
		return nil, errs.ToStatus(errs.New(errs.Unavailable, "the answer is lost"))
	}
	return resp, errs.ToStatus(err)
}
