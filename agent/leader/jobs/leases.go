package jobs

import (
	"context"
	"fmt"
	"sync"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// leases holds the lease of each running attempt.
type leases struct {
	store  *state.Store
	length time.Duration // with the margin

	mu      sync.Mutex
	leading bool
	synced  bool // in this term
	byJob   map[string]*lease
	silent  map[string]uint64 // generations of the runners that have not started their last job, by ID
}

type lease struct {
	attempt uint32
	expires time.Time
	expired bool // for good: it is not renewed anymore
	// unstarted means that the attempt began in this term and was never renewed. A runner does nothing before its first renewal.
	unstarted bool
}

// startShare is the part of a lease, 1/startShare, in which a runner must start a job that another one could take.
const startShare = 3

func newLeases(store *state.Store, length time.Duration) *leases {
	return &leases{store: store, length: length}
}

func (l *leases) start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading, l.synced, l.byJob, l.silent = true, false, map[string]*lease{}, map[string]uint64{}
}

func (l *leases) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading, l.byJob, l.silent = false, nil, nil
}

// sync starts a lease for each running attempt without one and removes the leases
// of all others. It returns the time until the next one expires, or 0.
func (l *leases) sync(tx *state.Tx, running []*jobpb.Job, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	current := make(map[string]*lease, len(running))
	var next time.Duration
	for _, job := range running {
		held := l.byJob[job.GetId()]
		if held == nil || held.attempt != job.GetAttempt() {
			held = &lease{attempt: job.GetAttempt(), expires: now.Add(l.length)}
			if l.synced && tx.MayReassign(job) { // an earlier leader may have renewed those of the first call
				held.unstarted, held.expires = true, now.Add(l.length/startShare)
			}
		}
		current[job.GetId()] = held
		if left := max(held.expires.Sub(now), time.Millisecond); next == 0 || left < next {
			next = left
		}
	}
	latest := l.store.Read()
	for id, held := range l.byJob { // a renewal may be ahead of tx, and must not be forgotten
		if job := latest.Job(id); job.GetState() == jobpb.State_STATE_RUNNING && job.GetAttempt() == held.attempt {
			current[id] = held
		}
	}
	l.byJob, l.synced = current, true
	return next
}

// expired returns the commands that end the attempts whose leases have expired.
func (l *leases) expired(tx *state.Tx, now time.Time) (ends []*commandpb.JobExpire) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, held := range l.byJob {
		if !held.expired && now.Before(held.expires) {
			continue
		}
		held.expired = true
		end := &commandpb.JobExpire{
			Fence: &deploymentpb.Fence{JobId: id, Attempt: held.attempt}, RestoreId: ids.New(), Unstarted: held.unstarted,
			Reason: fmt.Sprintf("lost contact with the runner %s ago", l.length),
		}
		if held.unstarted {
			end.Reason = "the runner did not start the job"
			runner := tx.Runner(tx.Job(id).GetRunnerId())
			l.silent[runner.GetId()] = runner.GetGeneration()
		}
		ends = append(ends, end)
	}
	return ends
}

// silentRunners returns the IDs of the runners that have not started their last job, nor connected again since. If its
// server has died with it, a runner looks attached for some time.
func (l *leases) silentRunners(tx *state.Tx) map[string]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	silent := make(map[string]bool, len(l.silent))
	for id, generation := range l.silent {
		if runner := tx.Runner(id); runner != nil && runner.GetGeneration() == generation {
			silent[id] = true
		} else {
			delete(l.silent, id)
		}
	}
	return silent
}

// lagLimit bounds the wait for this node to apply what another one has applied.
const lagLimit = time.Second

// awaitAttempts waits until the state has every attempt that is to be renewed: a
// follower may apply an assignment, and its runner renew the lease, before the
// leader itself has applied it. It returns false if that takes too long.
func (l *leases) awaitAttempts(ctx context.Context, renewals []*nodepb.Renewal) bool {
	bounded, cancel := context.WithTimeout(ctx, lagLimit)
	defer cancel()
	for {
		changes, known := state.NewWatchSet(), true
		tx := l.store.Read().Watch(changes)
		for _, renewal := range renewals {
			job := tx.Job(renewal.GetFence().GetJobId()) // nil: it was pruned
			known = known && (job == nil || job.GetAttempt() >= renewal.GetFence().GetAttempt())
		}
		if known {
			return true
		}
		if changes.Wait(bounded) != nil {
			return false
		}
	}
}

func (l *leases) isLeading() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leading
}

func (l *leases) renew(renewals []*nodepb.Renewal, now time.Time) []bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.leading {
		return nil
	}
	tx := l.store.Read()
	granted := make([]bool, len(renewals))
	for i, renewal := range renewals {
		fence := renewal.GetFence()
		job := tx.Job(fence.GetJobId())
		if job.GetState() != jobpb.State_STATE_RUNNING || job.GetAttempt() != fence.GetAttempt() ||
			job.GetRunnerId() != renewal.GetRunnerId() {
			continue
		}
		held := l.byJob[job.GetId()]
		if held == nil || held.attempt != job.GetAttempt() {
			held = &lease{attempt: job.GetAttempt()}
			l.byJob[job.GetId()] = held
		}
		if !held.expired {
			held.expires, held.unstarted, granted[i] = now.Add(l.length), false, true
			delete(l.silent, renewal.GetRunnerId())
		}
	}
	return granted
}
