// Package rpctest provides tests of services with a whole node in memory: the
// real state and state machine, the real server with its interceptors over TLS,
// and connections as any kind of caller. Instead of going through Raft,
// commands are applied one after the other. Only tests may import it.
package rpctest

import (
	"context"
	"crypto/sha256"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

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
	"waypoint/internal/seal"
	"waypoint/internal/token"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/test/testcert"
	"waypoint/version"
)

// term is the Raft term of every entry.
const term = 1

// Fixture is one node in memory. It implements call.Consensus.
type Fixture struct {
	Store     *state.Store
	FSM       *fsm.FSM
	Keyring   *seal.Keyring
	ClusterID string
	NodeID    string
	BootID    string
	CA        *Authority
	Logger    hclog.Logger
	// User is the text of a user token, the bootstrap one.
	User string

	t           testing.TB
	mu          sync.Mutex
	index       uint64
	last        time.Time
	readBarrier func(context.Context) error
	applied     func(*commandpb.Command) error
}

// New returns a bootstrapped node.
func New(t testing.TB) *Fixture {
	t.Helper()
	logger := hclog.New(&hclog.LoggerOptions{Name: "test", Output: hclog.DefaultOutput, Level: hclog.Error})
	store := state.New()
	f := &Fixture{
		Store:     store,
		FSM:       fsm.New(store, logger),
		Keyring:   seal.New(),
		ClusterID: ids.New(),
		NodeID:    ids.New(),
		BootID:    ids.New(),
		Logger:    logger,
		t:         t,
	}
	f.CA = &Authority{fixture: f, ca: testcert.NewCA(t)}
	f.bootstrap()
	return f
}

func (f *Fixture) bootstrap() {
	f.t.Helper()
	secret := token.New()
	first := &authpb.Token{
		Id:         ids.New(),
		Kind:       authpb.TokenKind_TOKEN_KIND_USER,
		Subject:    "admin",
		CreatedBy:  "bootstrap",
		SecretHash: secret.Hash(),
	}
	f.mustApply(&commandpb.Command{
		RequestId: ids.New(),
		TokenId:   commandpb.NodeTokenID(f.NodeID),
		Kind: &commandpb.Command_Bootstrap{Bootstrap: &commandpb.Bootstrap{
			ClusterId:   f.ClusterID,
			Epoch:       ids.New(),
			Node:        f.node(f.NodeID, "test"),
			Token:       first,
			Authority:   &commandpb.CA{Certificate: f.CA.ca.Cert.Raw},
			NodeVersion: version.Ranges().GetNode().GetCurrent(),
		}},
	})
	f.User = secret.Text(first.GetId())
}

func (f *Fixture) node(id, name string) *clusterpb.Node {
	return &clusterpb.Node{
		Id:         id,
		Name:       name,
		Serial:     "01",
		Addr:       "127.0.0.1:9701",
		GossipAddr: "127.0.0.1:9703",
		Build:      version.Build(),
		BootId:     f.BootID,
	}
}

// join lists a further node, the way a joining one is listed.
func (f *Fixture) join(nodeID string) {
	f.t.Helper()
	secret := sha256.Sum256([]byte(nodeID))
	row := &authpb.Token{Id: ids.New(), Kind: authpb.TokenKind_TOKEN_KIND_JOIN, SecretHash: secret[:]}
	f.Do(&commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: row}})
	node := f.node(nodeID, "node-"+nodeID)
	node.Addr = nodeID + ":9701"
	node.GossipAddr = nodeID + ":9703"
	f.Do(&commandpb.Command_JoinTokenUse{JoinTokenUse: &commandpb.JoinTokenUse{
		TokenId:    row.GetId(),
		SecretHash: secret[:],
		CsrKeyHash: secret[:],
		Serial:     nodeID,
		Node:       node,
	}})
}

// TB returns the test that the fixture belongs to.
func (f *Fixture) TB() testing.TB { return f.t }

// Servers returns the addresses of the cluster: this node's.
func (f *Fixture) Servers() []string { return []string{"127.0.0.1:9701"} }

// URL returns the URL of a host.
func (f *Fixture) URL(host string) string { return "http://" + host + ":9704/" }

// CAFingerprint returns the fingerprint of the cluster's CA.
func (f *Fixture) CAFingerprint() string {
	return protocol.Fingerprint(f.CA.ca.Cert.Raw)
}

// State returns the state for services.
func (f *Fixture) State() *call.State { return call.NewState(f.Store, f) }

// Apply applies a command as a separate entry.
func (f *Fixture) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applyUnlessRefused(cmd)
}

// applyUnlessRefused is applyLocked after the hook of OnApply.
func (f *Fixture) applyUnlessRefused(cmd *commandpb.Command) (*commandpb.Result, error) {
	if f.applied != nil {
		if err := f.applied(cmd); err != nil {
			return nil, err
		}
	}
	return f.applyLocked(cmd)
}

// applyLocked takes the place of Raft: it encodes the entry with a time that
// never goes back and applies it to the state machine at the next index.
func (f *Fixture) applyLocked(cmd *commandpb.Command) (*commandpb.Result, error) {
	f.index++
	if now := time.Now(); now.After(f.last) {
		f.last = now
	}
	data, err := proto.Marshal(&commandpb.Entry{Time: f.last.UnixNano(), Commands: []*commandpb.Command{cmd}})
	if err != nil {
		return nil, err
	}
	answer := f.FSM.Apply(&raft.Log{Index: f.index, Term: term, Type: raft.LogCommand, Data: data})
	results, ok := answer.([]*commandpb.Result)
	if !ok || len(results) != 1 {
		return nil, errs.New(errs.Internal, "state machine answered %T %v to one command", answer, answer)
	}
	result := proto.Clone(results[0]).(*commandpb.Result)
	result.Index = f.index
	return result, errs.FromProto(result.GetError())
}

func (f *Fixture) mustApply(cmd *commandpb.Command) *commandpb.Result {
	f.t.Helper()
	result, err := f.Apply(f.t.Context(), cmd)
	if err != nil {
		f.t.Fatalf("apply %T: %v", cmd.GetKind(), err)
	}
	return result
}

// Do applies a command as this node, with a new request id, and fails the test
// if it is refused.
func (f *Fixture) Do(kind commandpb.Kind) *commandpb.Result {
	f.t.Helper()
	return f.mustApply(f.asNode(kind))
}

func (f *Fixture) asNode(kind commandpb.Kind) *commandpb.Command {
	return &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.NodeTokenID(f.NodeID), Kind: kind}
}

// applyTogether applies commands with no other one between them, and fails the test if one is refused.
func (f *Fixture) applyTogether(cmds ...*commandpb.Command) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, cmd := range cmds {
		if _, err := f.applyUnlessRefused(cmd); err != nil {
			f.t.Fatalf("apply %T: %v", cmd.GetKind(), err)
		}
	}
}

// Lead is Do for the commands that only tasks of the leader may send.
func (f *Fixture) Lead(kind commandpb.Kind) *commandpb.Result {
	f.t.Helper()
	return f.mustApply(&commandpb.Command{Term: term, Kind: kind})
}

// Leader applies commands as a task of the leader.
type Leader struct{ fixture *Fixture }

// Leader returns what leader tasks apply their commands with.
func (f *Fixture) Leader() *Leader { return &Leader{fixture: f} }

// Term returns the leader's term.
func (l *Leader) Term() uint64 { return term }

// Apply applies a command under the leader's term.
func (l *Leader) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	stamped := proto.CloneOf(cmd)
	stamped.Term = term
	return l.fixture.Apply(ctx, stamped)
}

// OnApply calls hook with each command before it is applied. If hook returns an error,
// the command fails with it. Nil removes the hook.
func (f *Fixture) OnApply(hook func(*commandpb.Command) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = hook
}

// ReadBarrier calls the hook set with OnReadBarrier, if any.
func (f *Fixture) ReadBarrier(ctx context.Context) error {
	f.mu.Lock()
	hook := f.readBarrier
	f.mu.Unlock()
	if hook != nil {
		return hook(ctx)
	}
	return ctx.Err()
}

// OnReadBarrier makes ReadBarrier return the result of hook, for example an error
// that there is no quorum. Nil removes the hook.
func (f *Fixture) OnReadBarrier(hook func(context.Context) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readBarrier = hook
}

// Token makes a token of a kind and returns its record and text. Subject is a
// deployment's id for entrypoint tokens.
func (f *Fixture) Token(kind authpb.TokenKind, subject string) (*authpb.Token, string) {
	f.t.Helper()
	return f.TokenUntil(kind, subject, time.Time{})
}

// TokenUntil is Token with an expiry; the zero time is none.
func (f *Fixture) TokenUntil(kind authpb.TokenKind, subject string, expires time.Time) (*authpb.Token, string) {
	f.t.Helper()
	secret := token.New()
	row := &authpb.Token{Id: ids.New(), Kind: kind, Subject: subject, CreatedBy: "bootstrap", SecretHash: secret.Hash()}
	if !expires.IsZero() {
		row.ExpiresAt = timestamppb.New(expires)
	}
	f.Do(&commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: row}})
	return row, secret.Text(row.GetId())
}

// Job starts a job and returns its running attempt and the text of the attempt's credential.
func (f *Fixture) Job(spec *jobpb.Spec) (*deploymentpb.Fence, string) {
	f.t.Helper()
	row, _ := f.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "runner")
	runner := ids.New()
	job := ids.New()
	secret := token.New()
	attach := f.asNode(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id:         runner,
		Name:       runner,
		Host:       runner,
		Slots:      1,
		NodeId:     f.NodeID,
		NodeBoot:   f.BootID,
		Generation: 1,
		TokenId:    row.GetId(),
	}}})
	spec = proto.CloneOf(spec)
	spec.Target = &jobpb.Target{RunnerId: runner}
	submit := f.asNode(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: job, Spec: spec}})
	assign := &commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{
		Id:         job,
		RunnerId:   runner,
		Credential: &jobpb.Credential{SecretHash: secret.Hash()},
	}}
	// In between, a registry would detach the runner, which has no stream, and a scheduler would assign the job.
	f.applyTogether(attach, submit, &commandpb.Command{Term: term, Kind: assign})
	return &deploymentpb.Fence{JobId: job, Attempt: 1}, secret.Text(commandpb.JobTokenID(job, 1))
}

// Revoke revokes a token.
func (f *Fixture) Revoke(id string) {
	f.t.Helper()
	f.Do(&commandpb.Command_TokenRevoke{TokenRevoke: &commandpb.TokenRevoke{Id: id}})
}
