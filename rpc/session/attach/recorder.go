package attach

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/ids"
)

const (
	recordWriters  = 64              // keys whose commands are applied at the same time
	recordTimeout  = 5 * time.Second // for one attempt
	recordRetryMin = 100 * time.Millisecond
	recordRetryMax = 2 * time.Second
	warnInterval   = 10 * time.Second
	// requestAge is how long attempts share a request id. The state remembers ids
	// for longer than that.
	requestAge = 4 * time.Minute
)

// Recorder writes to the replicated state what happens to attached processes,
// without making them wait for a quorum: each command is retried until the
// cluster has applied it or has refused it for good.
//
// Commands with the same key are applied in the order in which they were added.
// Each key is retried on its own, so one that fails does not delay the others.
type Recorder struct {
	node Node
	life *Lifetime

	mu      sync.Mutex
	queues  map[string]*queue // by key; only queues that have commands
	ready   []*queue          // the queues whose first command is to be applied now
	writers int
	waiting int // commands in all queues
	warned  time.Time
}

// queue holds the commands of one key.
type queue struct {
	key     string
	records []*record
	busy    bool               // the first command is being applied or waits for a retry
	cancel  context.CancelFunc // ends the attempt that is under way
	pause   *backoff.Backoff
}

type record struct {
	cmd    *commandpb.Command
	idTime time.Time // the cluster's time when cmd got its request id
	done   func(error)
}

// NewRecorder returns a Recorder that works until the lifetime ends.
func NewRecorder(node Node, life *Lifetime) *Recorder {
	return &Recorder{node: node, life: life, queues: map[string]*queue{}}
}

// Add queues a command. Unless done is nil it is called with nil when the command
// has been applied, or with the reason why the cluster refuses it. The caller
// must not change the command anymore.
func (r *Recorder) Add(key string, cmd *commandpb.Command, done func(error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queues[key]
	if q == nil {
		q = &queue{key: key, pause: backoff.New(recordRetryMin, recordRetryMax)}
		r.queues[key] = q
		r.markReady(q)
	}
	q.records = append(q.records, &record{cmd: cmd, done: done})
	r.waiting++
}

// Remove removes the commands with the key that match and have not been tried
// yet. Their done functions are not called.
func (r *Recorder) Remove(key string, match func(*commandpb.Command) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queues[key]
	if q == nil {
		return
	}
	before := len(q.records)
	tried := 0
	if q.busy {
		tried = 1
	}
	rest := slices.DeleteFunc(q.records[tried:], func(rec *record) bool { return match(rec.cmd) })
	q.records = q.records[:tried+len(rest)]
	r.waiting -= before - len(q.records)
}

// Drop forgets all commands with the key. A command that is being applied is
// canceled, but may still take effect.
func (r *Recorder) Drop(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.queues[key]; q != nil {
		r.waiting -= len(q.records)
		q.records = nil
		delete(r.queues, key)
		if q.cancel != nil {
			q.cancel()
		}
	}
}

// Waiting returns how many commands with the key have not been applied yet.
func (r *Recorder) Waiting(key string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.queues[key]; q != nil {
		return len(q.records)
	}
	return 0
}

// Len returns how many commands have not been applied yet.
func (r *Recorder) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting
}

// Flush tries once more to apply what is left when the lifetime has ended. It
// gives up when ctx ends or the cluster takes no more commands.
func (r *Recorder) Flush(ctx context.Context) {
	r.mu.Lock()
	left := slices.Collect(maps.Values(r.queues))
	r.mu.Unlock()
	for _, q := range left {
		for {
			more, err := r.applyFirst(ctx, q)
			if err != nil {
				r.node.Logger.Warn("the cluster does not take the last records of this node",
					"lost", r.Len(), "error", err)
				return
			}
			if !more {
				break
			}
		}
	}
}

// markReady lets a writer apply the queue's first command. The caller holds mu.
func (r *Recorder) markReady(q *queue) {
	r.ready = append(r.ready, q)
	if r.writers < recordWriters && r.life.Go(r.write) {
		r.writers++
	}
}

// write applies commands until no queue is ready. The queues take turns, so that
// a long queue does not delay the others.
func (r *Recorder) write() {
	r.mu.Lock()
	for len(r.ready) > 0 {
		q := r.ready[0]
		r.ready = r.ready[1:]
		r.mu.Unlock()
		more, err := r.applyFirst(r.life.Context(), q)
		r.mu.Lock()
		switch {
		case err != nil:
			r.retryLater(q, err)
		case more:
			r.ready = append(r.ready, q)
		}
	}
	r.ready = nil
	r.writers--
	r.mu.Unlock()
}

// retryLater schedules the queue again after a pause. The caller holds mu.
func (r *Recorder) retryLater(q *queue, err error) {
	if len(q.records) == 0 || r.life.Context().Err() != nil {
		return
	}
	if time.Since(r.warned) > warnInterval {
		r.warned = time.Now()
		r.node.Logger.Warn("cannot write to the cluster: retrying", "waiting", r.waiting, "error", err)
	}
	time.AfterFunc(q.pause.Next(), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.markReady(q)
	})
}

// applyFirst applies the first command of a queue. It returns false if the queue was
// empty, and an error if the command has to be retried.
func (r *Recorder) applyFirst(ctx context.Context, q *queue) (more bool, err error) {
	attempt, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	rec := r.first(q, cancel)
	if rec == nil {
		return false, nil
	}
	result, err := r.node.Applier.Apply(attempt, rec.cmd)
	if err != nil && !final(result, err) {
		return true, err
	}
	if r.remove(q, rec) && rec.done != nil {
		rec.done(err)
	}
	return true, nil
}

// first returns the queue's first command, with a request id. All attempts share
// that id, because an attempt that has timed out may still be on its way, and must not
// take effect after a later command. An empty queue is forgotten.
func (r *Recorder) first(q *queue, cancel context.CancelFunc) *record {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(q.records) == 0 {
		if r.queues[q.key] == q {
			delete(r.queues, q.key)
		}
		return nil
	}
	q.busy = true
	q.cancel = cancel
	rec := q.records[0]
	now := r.node.Now()
	if rec.idTime.IsZero() || now.Sub(rec.idTime) > requestAge {
		rec.cmd = &commandpb.Command{
			RequestId: ids.At(now),
			TokenId:   commandpb.NodeTokenID(r.node.ID),
			Kind:      rec.cmd.GetKind(),
		}
		rec.idTime = now
	}
	return rec
}

// remove removes a command that the cluster has answered. It returns false if the
// command was dropped before.
func (r *Recorder) remove(q *queue, rec *record) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(q.records) == 0 || q.records[0] != rec {
		return false
	}
	q.records = q.records[1:]
	q.busy = false
	q.pause.Reset()
	r.waiting--
	return true
}

// final reports whether trying again cannot help. A command that may have been
// applied is tried again, because its request id keeps it from being applied twice.
// refused is nil unless the state machine itself has refused the command. An internal
// error of the state machine is a defect, which would occur again.
func final(refused *commandpb.Result, err error) bool {
	switch errs.KindOf(err) {
	case errs.Invalid, errs.NotFound, errs.AlreadyExists, errs.Conflict, errs.Unauthenticated, errs.PermissionDenied,
		errs.StaleAttempt, errs.Unimplemented, errs.Protocol, errs.Exhausted: // Exhausted: too large for a log entry
		return true
	case errs.Internal:
		return refused != nil
	}
	return false
}
