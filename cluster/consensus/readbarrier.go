package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/backoff"
)

// readLimit limits ReadBarrier. It is longer than an election, but shorter than a client waits for
// one answer, so that the client learns why the read failed.
const readLimit = 3 * time.Second

// ReadBarrier returns when this node's state holds everything that was acknowledged
// before the call, on whatever node. It takes at most 3 s; without a leader the
// error is Unavailable.
func (c *Consensus) ReadBarrier(ctx context.Context) error {
	if confirmsReads {
		if err := c.CallLeader(ctx, readLimit, c.readBarrier); err != nil {
			return err
		}
	}
	c.Clock.markSynced()
	return nil
}

func (c *Consensus) readBarrier(ctx context.Context) error {
	batcher := c.reads.fromLeader
	if c.leadership.awaitLeadership(ctx) != nil {
		batcher = c.reads.asLeader
	}
	read, err := batcher.get(ctx)
	if err != nil {
		return err
	}
	store := c.Replica.store
	if err := store.WaitIndex(ctx, read.epoch, read.index); err != nil {
		_, applied := store.Index()
		return errs.New(errs.Unavailable,
			"this node lags behind (%d of %d entries applied): try again or use another node", applied, read.index)
	}
	// Indexes of different epochs cannot be compared. The epochs differ while a restore is in progress.
	if epoch, _ := store.Index(); epoch != read.epoch {
		return errs.New(errs.Unavailable, "this node has not loaded the restored state yet")
	}
	return nil
}

// catchUp returns when this node's state has been current, or ctx ends.
func (c *Consensus) catchUp(ctx context.Context) error {
	pause := backoff.New(100*time.Millisecond, 5*time.Second)
	for !c.Clock.Synced() {
		if c.ReadBarrier(ctx) != nil && pause.Wait(ctx) != nil {
			break
		}
	}
	return nil
}

// ReadIndex returns the index that the node from must have applied for its reads
// to be current now. On a node that is not the leader it fails with Unavailable.
// term is the calling node's term: if it is the leader's, and the two nodes are a
// majority, no other node has to confirm that this one leads.
func (c *Consensus) ReadIndex(ctx context.Context, from string, term uint64) (epoch string, index uint64, err error) {
	if c.leadership.awaitLeadership(ctx) == nil {
		return "", 0, errs.New(errs.Unavailable, "this node does not lead")
	}
	var read readIndex
	need, others := c.Replica.otherVoters()
	callerCompletesQuorum := need == 1 && slices.Contains(others, from) && term == c.Replica.Raft.CurrentTerm()
	if callerCompletesQuorum {
		read, err = c.reads.confirmed(func(t *LeaderTerm) bool { return t.term == term })
	} else {
		read, err = c.reads.asLeader.get(ctx)
	}
	if t := c.leadership.leading(); t != nil && err == nil {
		c.Replica.Transport.PushCommit(t.term, read.index, from)
	}
	return read.epoch, read.index, err
}

// readIndex is the index that a node must have applied for a read to be
// linearizable.
type readIndex struct {
	epoch string
	index uint64
}

// reads finds read indexes.
type reads struct {
	replica    *Replica
	leader     *leaderWatch
	leadership *leadership
	limit      time.Duration // limit of one quorum check
	quorum     *quorumCheck

	asLeader   *readIndexBatcher // used while this node leads; it confirms that with a quorum
	fromLeader *readIndexBatcher // used while this node follows; it asks the leader
}

func newReads(r *Replica, leader *leaderWatch, l *leadership, limit time.Duration) *reads {
	reads := &reads{replica: r, leader: leader, leadership: l, limit: limit}
	reads.quorum = newQuorumCheck(reads.termOf)
	reads.asLeader = newReadIndexBatcher(reads.confirm)
	reads.fromLeader = newReadIndexBatcher(reads.askLeader)
	return reads
}

// askLeader gets the read index from the leader.
func (r *reads) askLeader(ctx context.Context) (read readIndex, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*r.limit)
	defer cancel()
	err = r.leader.call(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.ReadIndex(ctx, &nodepb.ReadIndexRequest{Term: r.replica.Raft.CurrentTerm()})
		if err != nil {
			// Asking again does no harm, so the reason does not matter.
			return errs.New(errs.Unavailable, "ask the leader for a read index: %w", errs.FromStatus(err))
		}
		read = readIndex{resp.GetEpoch(), resp.GetIndex()}
		return nil
	})
	return read, err
}

// confirm makes sure that this node leads now: it asks the voters for their term.
func (r *reads) confirm(ctx context.Context) (readIndex, error) {
	ctx, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	return r.confirmed(func(t *LeaderTerm) bool {
		need, others := r.replica.otherVoters()
		return need <= 0 || r.quorum.confirm(ctx, others, need, t.term)
	})
}

// confirmed returns the index of the newest command that this node knew to be
// committed before confirm succeeded. The index is read first: a newer leader
// must have been elected by voters that know of the newer term, and one of those
// would be among the answers.
func (r *reads) confirmed(confirm func(*LeaderTerm) bool) (readIndex, error) {
	t := r.leadership.leading()
	if t == nil {
		return readIndex{}, errs.New(errs.Unavailable, "this node does not lead")
	}
	read, err := r.committed()
	if err != nil {
		return readIndex{}, err
	}
	if !confirm(t) {
		return readIndex{}, errs.New(errs.Unavailable, "not enough voters confirm that this node leads")
	}
	if r.leadership.leading() != t {
		return readIndex{}, errs.New(errs.Unavailable, "this node does not lead any more")
	}
	return read, nil
}

// committed returns the index of the newest committed command.
func (r *reads) committed() (readIndex, error) {
	index, err := r.replica.Stores.Commands.Newest(r.replica.Raft.CommitIndex())
	if err != nil {
		return readIndex{}, errs.New(errs.Internal, "find the newest command: %w", err)
	}
	// If the log no longer holds a command, the newest command is in the snapshot. The applied
	// index covers that case, because it is always the index of a committed command.
	epoch, applied := r.replica.store.Index()
	return readIndex{epoch, max(index, applied)}, nil
}

// termOf sends a heartbeat and returns the term that the node is in. If the node does not answer, termOf returns 0,
// which confirms nothing.
func (r *reads) termOf(nodeID string, term uint64) uint64 {
	theirTerm, _ := r.replica.Transport.Beat(raft.ServerID(nodeID), term)
	return theirTerm
}
