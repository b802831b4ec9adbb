package consensus

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/nodepb"
	"waypoint/errs"
)

var errLeaderChanged = errors.New("the leader has changed")

// leaderWatch knows which node leads, and notices when that changes.
type leaderWatch struct {
	replica *Replica
	peers   Peers

	mu      sync.Mutex
	id      string          // ID of the leader, or "" if this node knows of none
	ctx     context.Context // ends when that node stops leading
	cancel  context.CancelCauseFunc
	changed chan struct{} // closed at the next change
	since   time.Time     // of the last change
}

func newLeaderWatch(r *Replica, peers Peers) *leaderWatch {
	return &leaderWatch{replica: r, peers: peers, changed: make(chan struct{}), since: time.Now()}
}

// current returns the leader, a context that ends when it stops leading, and a
// channel that is closed at the next change. Before run there is no leader.
func (w *leaderWatch) current() (id string, leads context.Context, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.id, w.ctx, w.changed
}

// isLongGone reports whether this node has been without a leader for longer than an election takes.
func (w *leaderWatch) isLongGone() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.id == "" && time.Since(w.since) >= w.replica.SilenceLimit()
}

// call calls fn with a client of the leader, if that is another node. The context
// of fn also ends when that node stops leading.
func (w *leaderWatch) call(ctx context.Context, fn func(context.Context, nodepb.NodeServiceClient) error) error {
	id, leads, _ := w.current()
	if id == "" || id == w.replica.id {
		return errNoLeader
	}
	conn, err := w.peers.Peer(id)
	if err != nil {
		return errs.New(errs.Unavailable, "%w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(leads, cancel)()
	return fn(ctx, nodepb.NewNodeServiceClient(conn))
}

// run follows Raft until ctx ends.
func (w *leaderWatch) run(ctx context.Context) error {
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	w.replica.Raft.RegisterObserver(observer)
	defer w.replica.Raft.DeregisterObserver(observer)
	for {
		w.set(ctx, w.replica.leaderID())
		select {
		// Raft drops an observation only while the channel is full. No change is missed,
		// because the leader is read from Raft after each receive.
		case <-observations:
		case <-ctx.Done():
			w.set(ctx, "")
			return nil
		}
	}
}

func (w *leaderWatch) set(ctx context.Context, id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if id == w.id {
		return
	}
	if w.cancel != nil {
		w.cancel(errLeaderChanged)
	}
	if id != "" {
		w.replica.Stats.LeaderChanges.Add(1)
	}
	w.id = id
	w.since = time.Now()
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	close(w.changed)
	w.changed = make(chan struct{})
}
