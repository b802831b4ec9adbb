// Package consensus replicates the cluster's state: Raft, its log and transport,
// proposals, linearizable reads, leadership with the tasks of the leader, and the
// cluster's time. Each of these works on every node; a follower asks the leader.
// It must not know what commands mean, how nodes join or leave, or where they are.
package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"waypoint/api/commandpb"
	"waypoint/cluster/gossip"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// Peers connects this node to the others.
type Peers interface {
	// Peer returns the shared connection to the node of that id.
	Peer(nodeID string) (grpc.ClientConnInterface, error)
	// Connected reports whether that connection is open.
	Connected(nodeID string) bool
}

// Gossip reports which nodes are up. It only helps to choose the node that leadership
// is transferred to: no decision about the log depends on it.
type Gossip interface {
	State(nodeID string) gossip.State
}

// StateMachine applies commands to the store.
type StateMachine interface {
	raft.FSM
	// Check returns an error for a command that must not be proposed, such as one that some
	// server may not know yet. Now is the cluster's time.
	Check(cmd *commandpb.Command, now time.Time) error
}

// Config configures a node's part in consensus.
type Config struct {
	NodeID   string
	Dir      string // directory of Raft's files
	LogStore string // one of raftstore.Kinds; default: the kind in Dir
	Store    *state.Store
	FSM      StateMachine // changes Store
	Stream   raft.StreamLayer
	Peers    Peers
	Gossip   Gossip
	Tuning   Tuning
	// Avoid reports whether a node should lead only if no other can. Default: none.
	Avoid func(nodeID string) bool
	// BeforeLeading is called in each new term before this node accepts changes. It returns when the node
	// may accept them, or when its context ends, which happens at the end of the term. Optional.
	BeforeLeading func(ctx context.Context)
	// LocalTime is this node's clock.
	LocalTime func() time.Time
	// Synchronized reports whether NTP has set that clock.
	Synchronized func() bool
	// OnFatal is called with an error after which the process must exit. It must
	// not block. Optional.
	OnFatal func(error)
	Logger  hclog.Logger
}

// Tuning holds the timers and bounds of consensus.
type Tuning struct {
	Heartbeat time.Duration // how long followers wait for the leader before an election
	Election  time.Duration // how long a candidate waits for votes
	Lease     time.Duration // how long a leader goes without a quorum before it steps down
	Commit    time.Duration // how long an idle leader waits before it sends followers the commit index
	IO        time.Duration // limit of one message between Raft peers
	Confirm   time.Duration // limit of one quorum check
	Disk      time.Duration // limit of one write to Raft's stores
	Clocks    time.Duration // time between two comparisons of the voters' clocks

	SnapshotAfter uint64        // number of log entries after which a snapshot is taken
	SnapshotEvery time.Duration // shortest time between two checks of SnapshotAfter; the longest is twice as long
	TrailingLogs  uint64        // number of log entries that are kept behind a snapshot
}

// Consensus is this node's part in the replicated state.
type Consensus struct {
	Replica *Replica
	Clock   *Clock

	leader     *leaderWatch
	leadership *leadership
	proposer   *proposer
	forwarder  *forwarder
	reads      *reads
}

// Open opens Raft's files and starts Raft. A Consensus that does not run must be
// closed.
func Open(cfg Config) (*Consensus, error) {
	replica, err := openReplica(&cfg)
	if err != nil {
		return nil, err
	}
	c := &Consensus{Replica: replica}
	c.leader = newLeaderWatch(replica, cfg.Peers)
	c.leadership = newLeadership(replica, &cfg)
	c.Clock = newClock(replica, c.leadership, &cfg)
	c.proposer = newProposer(replica, c.leadership, c.Clock, cfg.FSM.Check)
	c.forwarder = newForwarder(c.leader)
	c.reads = newReads(replica, c.leader, c.leadership, cfg.Tuning.Confirm)
	c.leadership.reads = c.reads
	return c, nil
}

// Run takes part until ctx ends or something fails.
func (c *Consensus) Run(ctx context.Context) error {
	return task.Run(ctx,
		c.leader.run,
		func(ctx context.Context) error { return c.Replica.runElectionTimer(ctx, c.leader.peers.Connected) },
		c.leadership.receiveNotifications,
		func(ctx context.Context) error { return c.leadership.run(ctx, c.Clock, c.proposer) },
		c.proposer.run,
		c.forwarder.run,
		c.reads.asLeader.run,
		c.reads.fromLeader.run,
		c.Clock.follow,
		c.catchUp,
	)
}

// Close stops Raft and closes its files.
func (c *Consensus) Close() error { return c.Replica.close() }

// Waiting returns how many commands wait for a log entry or to be sent to the leader.
func (c *Consensus) Waiting() int {
	return len(c.proposer.queue.waiting) + len(c.forwarder.queue.waiting)
}

// LeaderID returns the id of the leader, or "" if this node knows of none.
func (c *Consensus) LeaderID() string { return c.Replica.leaderID() }

// LeaderChanged returns a channel that is closed when LeaderID changes next.
func (c *Consensus) LeaderChanged() <-chan struct{} {
	_, _, changed := c.leader.current()
	return changed
}

// ReachesLeader reports whether this node leads, or knows of a leader that takes its calls.
func (c *Consensus) ReachesLeader() bool {
	id := c.LeaderID()
	return id != "" && (id == c.Replica.id || c.leader.peers.Connected(id))
}

// HearsLeader is ReachesLeader, but turns false as soon as a few heartbeats are missing. That is long before Raft
// gives up the leader, and may be a false alarm.
func (c *Consensus) HearsLeader() bool {
	isFresh := c.LeaderID() == c.Replica.id || time.Since(c.Replica.Raft.LastContact()) < c.Replica.Heartbeat/3
	return isFresh && c.ReachesLeader()
}

// Leading returns this node's term as leader. It returns nil if the node does not lead, or has not applied everything
// from earlier terms yet.
func (c *Consensus) Leading() *LeaderTerm { return c.leadership.leading() }

// WhileLeader registers a task that runs while this node leads. The function run is called each
// time the node has become leader and has applied everything from earlier terms,
// with a context that ends with leadership. If run fails while the node still leads,
// the node transfers leadership. WhileLeader must be called before Consensus.Run.
func (c *Consensus) WhileLeader(name string, run func(ctx context.Context, term *LeaderTerm) error) {
	c.leadership.tasks = append(c.leadership.tasks, leaderTask{name, run})
}

// TransferLeadership makes another voter leader, the most caught-up first. It
// returns nil once this node does not lead, and at once if no other node votes.
func (c *Consensus) TransferLeadership() error { return c.leadership.transfer() }

// TransferLeadershipTo makes a certain voter leader. It fails with Conflict if that
// node does not vote or does not respond, and returns nil once this node does not lead.
func (c *Consensus) TransferLeadershipTo(nodeID string) error { return c.leadership.transferTo(nodeID) }
