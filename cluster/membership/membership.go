// Package membership manages the members of the cluster: join tokens and joining,
// the announcement of each start, removal, transfers of leadership, and the leader
// task that brings Raft's configuration in line with the list of members. It builds
// on package consensus and must not know what the cluster is used for.
package membership

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/clusterpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/gossip"
	"waypoint/cluster/peers"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Config describes this node and the parts that its membership builds on.
type Config struct {
	Self      *clusterpb.Node // the record that this node announces
	Identity  *pki.Identity
	Dir       *datadir.Dir
	Addresses *datadir.Addresses // what is saved for the next start; its peers are those of the last run
	Store     *state.Store
	Gossip    *gossip.Gossip
	Peers     *peers.Peers
	Consensus *consensus.Consensus
	Secrets   *secrets.Secrets
	Changes   Changes // notified of changes in the gossip
	Epoch     string  // epoch of the state when this node was made
	Tuning    Tuning
	Logger    hclog.Logger
}

// Tuning holds the timers of membership.
type Tuning struct {
	Reconcile time.Duration // time between two checks of the membership by the leader
	Promote   time.Duration // how long a new node must be healthy before it gets a vote
	LostGrace time.Duration // how long a node must be dead before its instances and runners are marked lost
	NoLeader  time.Duration // how long a node goes without a leader before it asks whether it was removed
	DeadAfter time.Duration // how long a server must be gone before it is removed in favor of a successor
}

// Changes wakes the leader task when gossip or the list of members has changed. It
// has one slot.
type Changes chan struct{}

// Notify reports a change. It does not block.
func (c Changes) Notify() {
	task.Wake(c)
}

// Membership is the list of nodes and its changes.
type Membership struct {
	Roster     *Roster
	Health     *Health
	Admission  *Admission
	Removal    *Removal
	Leadership *Leadership
	GossipKeys *GossipKeys

	announcer *announcer
	detector  *removalDetector
	replaced  *replacementDetector
}

// New registers the leader task with consensus, which must not run yet.
func New(cfg Config) *Membership {
	health := newHealth(&cfg)
	roster := &Roster{cfg: &cfg, health: health}
	ready := make(chan struct{})
	keys := &GossipKeys{cfg: &cfg, ready: ready}
	m := &Membership{
		Roster:     roster,
		Health:     health,
		Admission:  &Admission{cfg: &cfg, roster: roster},
		Removal:    &Removal{cfg: &cfg, requests: make(chan *removeRequest)},
		Leadership: &Leadership{cfg: &cfg},
		GossipKeys: keys,
		announcer:  &announcer{cfg: &cfg, ready: ready},
		detector:   &removalDetector{cfg: &cfg, keys: keys},
		replaced:   &replacementDetector{cfg: &cfg, asked: make(map[string]time.Time), searched: make(chan struct{})},
	}
	cfg.Consensus.WhileLeader("membership", func(ctx context.Context, term *consensus.LeaderTerm) error {
		return newReconciler(&cfg, m.Removal, term).run(ctx)
	})
	cfg.Consensus.WhileLeader("drain", func(ctx context.Context, _ *consensus.LeaderTerm) error {
		return m.Leadership.leaveWhileDrained(ctx)
	})
	cfg.Consensus.WhileLeader("reach", func(ctx context.Context, _ *consensus.LeaderTerm) error {
		return health.leaveWhileUnreached(ctx)
	})
	return m
}

// Ready returns a channel that is closed when this node is a member and the cluster knows of this start. Recording the
// start needs a quorum. Until then, the node can already serve its local state.
func (m *Membership) Ready() <-chan struct{} { return m.announcer.ready }

// IsMember reports whether the cluster knows of this start and, as far as this node knows,
// still lists the node.
func (m *Membership) IsMember() bool {
	select {
	case <-m.Ready():
		return m.Roster.isListed()
	default:
		return false
	}
}

// RecordProbation replaces this node's record of its release's probation. The node must be ready.
func (m *Membership) RecordProbation(ctx context.Context, record *clusterpb.Probation) error {
	return m.announcer.upsert(ctx, record)
}

// AwaitSearch returns when this node may lead, or when ctx ends. After a start, two nodes that
// were lost would otherwise accept changes before they have found the recovered cluster.
func (m *Membership) AwaitSearch(ctx context.Context) {
	select {
	case <-m.replaced.searched:
	case <-ctx.Done():
	}
}

// Run announces this start, saves the members' addresses and checks that this node is
// still a member, until ctx ends. It returns ErrRemoved if it is not, and ErrReplaced if
// the cluster was recovered without it.
func (m *Membership) Run(ctx context.Context) error {
	return task.Run(ctx,
		m.announcer.run,
		m.announcer.saveAddresses,
		m.Health.run,
		m.detector.run,
		m.replaced.run,
		m.replaced.probe,
		m.GossipKeys.run,
	)
}
