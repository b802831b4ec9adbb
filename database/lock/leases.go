package lock

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const (
	maxExpire  = 256                    // leases in one command
	retryPause = 100 * time.Millisecond // after that command has failed
)

// Leader is one term in which this node leads.
type Leader interface {
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// Confirm returns nil if a majority has confirmed the term since the call, and the state has all that
	// was committed before.
	Confirm(ctx context.Context) error
}

// Leases lets leases expire, on the leader.
//
// A member counts a TTL from before it sent its request. The leader counts from after it has received it, and
// a new leader from the beginning of its term, which is after every renewal that an older one could confirm.
// So the member's time is always over first, and no margin is added.
type Leases struct {
	store  *state.Store
	logger hclog.Logger

	mu     sync.Mutex
	leader Leader // nil: this node does not lead
	timers map[leaseID]leaseTimer
}

type leaseID struct {
	namespace string
	id        int64
}

type leaseTimer struct {
	deadline time.Time
	expired  bool // for good: the command that deletes it may be on its way
}

func timerFrom(now time.Time, lease *lockpb.Lease) leaseTimer {
	return leaseTimer{deadline: now.Add(time.Duration(lease.GetTtl()) * time.Second)}
}

// NewLeases returns the task of one node.
func NewLeases(store *state.Store, logger hclog.Logger) *Leases {
	return &Leases{store: store, logger: logger}
}

// Run works as the leader until ctx ends. It is called once per term, never twice at a time. Without leases it
// has no timer.
func (l *Leases) Run(ctx context.Context, leader Leader) error {
	l.setLeader(leader)
	defer l.setLeader(nil)
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		expired, next := l.sync(changes)
		if len(expired) > 0 {
			if l.expire(ctx, leader, expired) {
				continue
			}
			next = time.Now().Add(retryPause)
		}
		timeout := state.NoTimeout
		if !next.IsZero() {
			timeout = time.Until(next)
		}
		changes.WaitTimeout(ctx, timeout)
	}
	return nil
}

func (l *Leases) setLeader(leader Leader) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leader = leader
	l.timers = map[leaseID]leaseTimer{}
}

// sync keeps a timer for each lease in the state. It returns the leases that have expired, and the next
// deadline of the others.
func (l *Leases) sync(changes *state.WatchSet) (expired []*lockpb.Lease, next time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	leases := l.store.Read().Watch(changes).AllLockLeases()
	timers := make(map[leaseID]leaseTimer, len(leases))
	now := time.Now()
	for _, lease := range leases {
		id := leaseID{lease.GetNamespace(), lease.GetId()}
		timer, known := l.timers[id]
		if !known {
			timer = timerFrom(now, lease)
		}
		timer.expired = !now.Before(timer.deadline)
		if timer.expired {
			expired = append(expired, lease)
		} else if next.IsZero() || timer.deadline.Before(next) {
			next = timer.deadline
		}
		timers[id] = timer
	}
	l.timers = timers
	return expired[:min(len(expired), maxExpire)], next
}

// expire deletes leases, and reports whether it did.
func (l *Leases) expire(ctx context.Context, leader Leader, leases []*lockpb.Lease) bool {
	expire := &commandpb.Command_LockExpire{LockExpire: &commandpb.LockExpire{Leases: leases}}
	_, err := leader.Apply(ctx, &commandpb.Command{Kind: expire})
	if err != nil {
		l.logger.Debug("cannot delete expired leases yet", "error", err)
		return false
	}
	for _, lease := range leases {
		l.logger.Info("the lease of a database's member has expired",
			"database", lease.GetNamespace(), "lease", lease.GetId(), "ttl", lease.GetTtl())
	}
	return true
}

// Renew gives a lease its full TTL again and returns that, in seconds, or 0 if the lease and its keys are gone.
// The error is of kind Unavailable if this node does not lead, and while the lease is being deleted.
func (l *Leases) Renew(ctx context.Context, namespace string, id int64) (ttl int64, err error) {
	l.mu.Lock()
	leader := l.leader
	l.mu.Unlock()
	if leader == nil {
		return 0, errs.New(errs.Unavailable, "renew a lease: this node does not lead")
	}
	if err := leader.Confirm(ctx); err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lease := l.store.Read().LockLease(namespace, id)
	switch {
	case l.leader != leader:
		return 0, errs.New(errs.Unavailable, "renew a lease: this node does not lead any more")
	case lease == nil:
		return 0, nil
	case l.timers[leaseID{namespace, id}].expired:
		// It is not gone yet: if this leader fails now, the next one keeps it.
		return 0, errs.New(errs.Unavailable, "renew a lease: it has expired and is being deleted")
	}
	l.timers[leaseID{namespace, id}] = timerFrom(time.Now(), lease)
	return lease.GetTtl(), nil
}
