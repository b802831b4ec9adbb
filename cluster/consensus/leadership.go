package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

const (
	// transferStuck is how long Raft may report a leadership transfer in progress
	// before this process is ended: a transfer takes no longer than an election.
	transferStuck = 10 * time.Second
	// readyLimit bounds the wait for a new leader to be ready.
	readyLimit = time.Second
)

// ErrLeadershipLost is why the context of a leader task ends.
var ErrLeadershipLost = errors.New("leadership was lost")

var errTaskFailed = errors.New("a leader task failed")

// LeaderTerm is one term in which this node leads.
type LeaderTerm struct {
	term     uint64
	since    time.Time
	ctx      context.Context // ends with leadership
	proposer *proposer
	reads    *reads
}

// Term returns the number of the term.
func (t *LeaderTerm) Term() uint64 { return t.term }

// Since returns when this node began to lead.
func (t *LeaderTerm) Since() time.Time { return t.since }

// Done returns a channel that is closed when this node stops leading.
func (t *LeaderTerm) Done() <-chan struct{} { return t.ctx.Done() }

// Apply applies a command in this term or not at all. It is never forwarded and
// never tried again. The command is not changed.
func (t *LeaderTerm) Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error) {
	own := proto.CloneOf(cmd)
	own.Term = t.term
	p, err := newProposal(own)
	if err != nil {
		return nil, err
	}
	result, err := t.proposer.queue.submit(ctx, p)
	if err != nil {
		return nil, err
	}
	return result, errs.FromProto(result.GetError())
}

// Confirm returns nil if a majority has confirmed this term since the call, and this node's state has
// everything that was acknowledged before. Otherwise the error is Unavailable, or that of ctx.
func (t *LeaderTerm) Confirm(ctx context.Context) error {
	read, err := t.reads.asLeader.get(ctx)
	if err == nil {
		err = t.reads.replica.store.WaitIndex(ctx, read.epoch, read.index)
	}
	if err == nil && t.reads.leadership.leading() != t {
		return errs.New(errs.Unavailable, "this node does not lead any more")
	}
	return err
}

// leadership runs the leader's tasks while this node leads.
type leadership struct {
	replica       *Replica
	gossip        Gossip
	avoid         func(nodeID string) bool // may be nil
	ioTimeout     time.Duration
	logger        hclog.Logger
	tasks         []leaderTask
	reads         *reads                     // set before run
	beforeLeading func(ctx context.Context)  // see Config.BeforeLeading; may be nil
	notified      chan struct{}              // wakes run when Raft has reported a change; one slot
	ready         atomic.Pointer[LeaderTerm] // the current term, once this node is ready to lead in it

	mu      sync.Mutex
	cancel  context.CancelCauseFunc // ends the running term; nil if no term runs
	term    uint64                  // number of the running term
	changed chan struct{}           // closed when ready changes or Raft reports a change
}

type leaderTask struct {
	name string
	run  func(ctx context.Context, term *LeaderTerm) error
}

func newLeadership(r *Replica, cfg *Config) *leadership {
	return &leadership{
		replica:       r,
		gossip:        cfg.Gossip,
		avoid:         cfg.Avoid,
		beforeLeading: cfg.BeforeLeading,
		ioTimeout:     cfg.Tuning.IO,
		logger:        cfg.Logger,
		notified:      make(chan struct{}, 1),
		changed:       make(chan struct{}),
	}
}

// leading returns the term if this node leads and is ready to accept changes, and otherwise nil.
func (l *leadership) leading() *LeaderTerm {
	t := l.ready.Load()
	if t == nil || !l.replica.isLeader(t.term) {
		return nil
	}
	return t
}

// awaitLeadership returns the term like leading. If this node leads but is not
// ready yet, it waits up to a second: a caller that has found the new leader would
// otherwise have to guess when to try again.
func (l *leadership) awaitLeadership(ctx context.Context) *LeaderTerm {
	if t := l.leading(); t != nil || l.replica.Raft.State() != raft.Leader {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for {
		l.mu.Lock()
		changed := l.changed
		l.mu.Unlock()
		if t := l.leading(); t != nil || l.replica.Raft.State() != raft.Leader {
			return t
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// notifyChanged wakes awaitLeadership. The caller holds mu.
func (l *leadership) notifyChanged() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// receiveNotifications receives Raft's notifications at once, since Raft blocks until
// they are received. It also ends a term that is over, because leadership may be lost and
// won again between two notifications.
func (l *leadership) receiveNotifications(ctx context.Context) error {
	for {
		select {
		case <-l.replica.notifications:
		case <-ctx.Done():
			return nil
		}
		l.mu.Lock()
		if l.cancel != nil && !l.replica.isLeader(l.term) {
			l.ready.Store(nil)
			l.cancel(ErrLeadershipLost)
		}
		l.notifyChanged()
		l.mu.Unlock()
		task.Wake(l.notified)
	}
}

// run runs the leader's tasks whenever this node leads, until ctx ends.
func (l *leadership) run(ctx context.Context, clock *Clock, proposer *proposer) error {
	pause := backoff.New(100*time.Millisecond, 5*time.Second)
	var stuckSince time.Time
	for {
		for l.replica.Raft.State() == raft.Leader && ctx.Err() == nil {
			err := l.runAsLeader(ctx, clock, proposer)
			switch {
			case err == nil:
				stuckSince = time.Time{}
				pause.Reset()
				continue
			case errors.Is(err, raft.ErrLeadershipTransferInProgress) && stuckSince.IsZero():
				stuckSince = time.Now()
			case errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(stuckSince) > transferStuck:
				stuck := fmt.Errorf("a leadership transfer has been in progress for more than %v", transferStuck)
				l.replica.Fatal.Report(stuck)
			case errors.Is(err, errTaskFailed):
				if err := l.transfer(); err != nil {
					l.logger.Warn("cannot transfer leadership", "error", err)
				}
			}
			if pause.Wait(ctx) != nil {
				break
			}
		}
		select {
		case <-l.notified:
		case <-ctx.Done():
			return nil
		}
	}
}

// runAsLeader runs the tasks for one term. It returns when the term is over and all
// tasks have ended. The error is nil if leadership was lost.
func (l *leadership) runAsLeader(ctx context.Context, clock *Clock, proposer *proposer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(ErrLeadershipLost)
	t := &LeaderTerm{
		term:     l.replica.Raft.CurrentTerm(),
		since:    time.Now(),
		ctx:      ctx,
		proposer: proposer,
		reads:    l.reads,
	}
	l.mu.Lock()
	l.cancel = cancel
	l.term = t.term
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.ready.Store(nil)
		l.cancel = nil
	}()
	// Before the barrier, the state may lack what earlier leaders have committed.
	err := l.replica.Raft.Barrier(l.ioTimeout).Error()
	if !l.replica.isLeader(t.term) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("apply what was committed before: %w", err)
	}
	clock.startTerm(ctx)
	if l.beforeLeading != nil {
		l.beforeLeading(ctx)
	}
	l.mu.Lock()
	if ctx.Err() == nil {
		l.ready.Store(t)
		l.notifyChanged()
	}
	l.mu.Unlock()
	l.logger.Info("leading", "term", t.term)
	tasks := append([]leaderTask{{"clocks", clock.runAsLeader}}, l.tasks...)
	if err := l.runTasks(ctx, cancel, t, tasks); err != nil && l.replica.isLeader(t.term) {
		return err
	}
	return nil
}

// runTasks runs the tasks until the term ends or one fails.
func (l *leadership) runTasks(
	ctx context.Context, cancel context.CancelCauseFunc, t *LeaderTerm, tasks []leaderTask,
) error {
	var running sync.WaitGroup
	for _, job := range tasks {
		running.Go(func() {
			err := task.Protect(func() error { return job.run(ctx, t) })
			if err == nil || ctx.Err() != nil {
				return
			}
			l.logger.Error("leader task failed", "task", job.name, "error", err)
			cancel(errTaskFailed)
		})
	}
	<-ctx.Done()
	running.Wait()
	if errors.Is(context.Cause(ctx), errTaskFailed) {
		return errTaskFailed
	}
	return nil
}
