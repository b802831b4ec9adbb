package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/protocol"
	"waypoint/test/must"
	"waypoint/test/twin"
)

const (
	userToken   = "user"
	runnerToken = "runner"
	node1       = "node:n1"
	term        = 3
)

// machine is a state machine with a log, a clock and, once made by
// newMachine, a cluster in it.
type machine struct {
	testing.TB
	store *state.Store
	fsm   *fsm.FSM
	pair  *twin.Pair
	index uint64
	now   time.Time
}

// withoutTwin is a test in which machine.apply leaves out the twin, and so counts no success for TestMain. It is for
// tests with hundreds of entries, which the twin slows down, and for all tests with random commands,
// on which the outcome of TestMain must not depend.
type withoutTwin struct{ testing.TB }

func emptyMachine(t testing.TB) *machine {
	store := state.New()
	logger := hclog.New(&hclog.LoggerOptions{Output: io.Discard})
	original := fsm.New(store, logger)
	return &machine{TB: t, store: store, fsm: original, pair: twin.New(original, store), now: time.Unix(1_700_000_000, 0)}
}

func newMachine(t testing.TB) *machine {
	m := emptyMachine(t)
	m.ok(m.apply(wrap(bootstrapCommand()))[0])
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: runnerToken, Kind: authpb.TokenKind_TOKEN_KIND_RUNNER}}))
	return m
}

func bootstrapCommand() *commandpb.Bootstrap {
	return &commandpb.Bootstrap{
		ClusterId: "cluster", Epoch: "epoch", NodeVersion: 1,
		Node:      &clusterpb.Node{Id: "n1", Name: "one", BootId: "boot1"},
		Token:     &authpb.Token{Id: userToken, Kind: authpb.TokenKind_TOKEN_KIND_USER},
		Authority: &commandpb.CA{Certificate: []byte("ca1"), SealedKey: []byte("key1")},
		Secrets:   []*commandpb.Secret{{Name: state.DeriveKeySecret, Sealed: []byte("sealed")}, {Name: state.GossipKeySecret, Sealed: []byte("old")}},
	}
}

// newShop has a project "shop" with the apps "web" and "api", and speaks the newest node
// protocol.
func newShop(t testing.TB) *machine {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: protocol.Current().GetNode().GetCurrent()}))
	return m
}

// newOldShop speaks version 1 of the node protocol.
func newOldShop(t testing.TB) *machine {
	m := newMachine(t)
	m.ok(m.do(&commandpb.ProjectApply{Name: "shop", Apps: []string{"web", "api"}}))
	return m
}

// wrap makes a command of the message of its kind.
func wrap(kind proto.Message) *commandpb.Command {
	command := &commandpb.Command{}
	m := command.ProtoReflect()
	fields := m.Descriptor().Oneofs().ByName("kind").Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == kind.ProtoReflect().Descriptor() {
			m.Set(fields.Get(i), m.NewField(fields.Get(i)))
			proto.Merge(m.Get(fields.Get(i)).Message().Interface(), kind)
			return command
		}
	}
	panic(fmt.Sprintf("%T is no command kind", kind))
}

// entry is the next log entry with the commands.
func (m *machine) entry(commands ...*commandpb.Command) *raft.Log {
	m.Helper()
	data, err := proto.Marshal(&commandpb.Entry{Time: m.now.UnixNano(), Commands: commands})
	must.NoError(m, err)
	m.index++
	return &raft.Log{Index: m.index, Term: term, Type: raft.LogCommand, Data: data}
}

// apply applies one entry with the commands, and fails the test if the twin does not agree.
func (m *machine) apply(commands ...*commandpb.Command) []*commandpb.Result {
	m.Helper()
	if _, alone := m.TB.(withoutTwin); alone {
		return m.fsm.Apply(m.entry(commands...)).([]*commandpb.Result)
	}
	if slices.ContainsFunc(commands, needsRestoredTwin) {
		must.NoError(m, m.pair.Restore())
	}
	results, err := m.pair.Apply(m.entry(commands...))
	must.NoError(m, err)
	if len(results) != len(commands) {
		m.Fatalf("%d results of %d commands", len(results), len(commands))
	}
	for i, result := range results {
		countSuccess(commands[i], result)
	}
	return results
}

// by returns a command from the token's holder with a new request id.
func (m *machine) by(token string, kind proto.Message) *commandpb.Command {
	command := wrap(kind)
	command.TokenId, command.RequestId = token, ids.At(m.now)
	return command
}

func (m *machine) as(token string, kind proto.Message) *commandpb.Result {
	m.Helper()
	return m.apply(m.by(token, kind))[0]
}

func (m *machine) do(kind proto.Message) *commandpb.Result {
	m.Helper()
	return m.as(userToken, kind)
}

// lead applies a command of a task of the leader.
func (m *machine) lead(kind proto.Message) *commandpb.Result {
	m.Helper()
	command := wrap(kind)
	command.Term = term
	return m.apply(command)[0]
}

func (m *machine) ok(result *commandpb.Result, ids ...string) {
	m.Helper()
	if result.GetError() != nil {
		m.Fatalf("refused: %v", result.GetError())
	}
	if result.GetUnchanged() {
		m.Fatal("nothing was changed")
	}
	m.named(result, ids)
}

func (m *machine) unchanged(result *commandpb.Result, ids ...string) {
	m.Helper()
	if result.GetError() != nil || !result.GetUnchanged() {
		m.Fatalf("result is %v, want unchanged", result)
	}
	m.named(result, ids)
}

func (m *machine) named(result *commandpb.Result, ids []string) {
	m.Helper()
	if len(ids) > 0 && !slices.Equal(result.GetIds(), ids) {
		m.Errorf("result names %q, want %q", result.GetIds(), ids)
	}
}

// refused wants a refusal that has changed nothing.
func (m *machine) refused(kind errs.Kind, result *commandpb.Result) {
	m.Helper()
	if got := result.GetError().GetKind(); got != kind {
		m.Fatalf("result is %v, want a refusal of %v", result, kind)
	}
	if result.GetError().GetMessage() == "" || len(result.GetIds()) > 0 || result.GetUnchanged() {
		m.Errorf("the refusal is odd: %v", result)
	}
}

func (m *machine) snapshot() []byte {
	m.Helper()
	var b bytes.Buffer
	if _, err := m.store.Snapshot().WriteTo(&b); err != nil {
		m.Fatal(err)
	}
	return b.Bytes()
}

func (m *machine) stamp() *timestamppb.Timestamp { return timestamppb.New(m.now) }

func (m *machine) pass(d time.Duration) { m.now = m.now.Add(d) }

func shopRef() *apppb.Ref {
	return &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
}

func fenceOf(job string, attempt uint32) *deploymentpb.Fence {
	return &deploymentpb.Fence{JobId: job, Attempt: attempt}
}

// deployed makes a deployment that succeeded, with a token "t-"+id.
func (m *machine) deployed(id string) {
	m.Helper()
	m.ok(m.do(&commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: id, App: shopRef(), Entrypoint: true, Instances: 1, Data: []byte("pid")},
		Token:      &authpb.Token{Id: "t-" + id},
	}))
	m.ok(m.do(&commandpb.DeploymentFinish{Id: id, Url: "http://x"}))
}

// attached attaches an instance to node n1.
func (m *machine) attached(id, deployment string, generation uint64) *commandpb.Result {
	m.Helper()
	return m.as(node1, &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: id, DeploymentId: deployment, NodeId: "n1", NodeBoot: "boot1", Generation: generation, Host: "h",
	}})
}

// withRunner attaches a runner with two slots to node n1.
func (m *machine) withRunner(id string) {
	m.Helper()
	m.ok(m.as(node1, &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id: id, Name: id, Host: "h", Slots: 2, NodeId: "n1", NodeBoot: "boot1", Generation: 1,
		Labels: map[string]string{"zone": "a"},
	}}))
}

// running submits a job and assigns it to the runner.
func (m *machine) running(id, runner string, spec *jobpb.Spec) {
	m.Helper()
	m.ok(m.do(&commandpb.JobSubmit{Id: id, Spec: spec}), id)
	m.ok(m.lead(&commandpb.JobAssign{Id: id, RunnerId: runner}), id)
}

func spec(operation jobpb.Operation) *jobpb.Spec {
	return &jobpb.Spec{Operation: operation, Project: "shop", App: "web", Workspace: "default"}
}

func (m *machine) stampAt(t time.Time) *timestamppb.Timestamp { return timestamppb.New(t) }

// restoreTo makes the other machine one with this one's state and log.
func (m *machine) restoreTo(other *machine) {
	m.Helper()
	must.NoError(m, other.fsm.Restore(io.NopCloser(bytes.NewReader(m.snapshot()))))
	other.index, other.now = m.index, m.now
}
