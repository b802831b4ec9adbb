package raftstore

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Guard runs writes to disk. The first that fails or takes too long is fatal:
// after a failed fsync the kernel may report the next one as done though the
// data is lost, and a leader whose disk hangs would lead for ever without
// committing anything.
type Guard struct {
	limit time.Duration
	fatal func(error)

	stalled atomic.Int32 // the writes that have waited for a step or more

	mu     sync.Mutex
	failed error
}

// NewGuard makes a guard that calls fatal once, with the first failure. A write
// that takes longer than limit counts as a failure. Time in which the whole process was
// stopped, as when its machine is moved, does not count. fatal must not block.
func NewGuard(limit time.Duration, fatal func(error)) *Guard {
	return &Guard{limit: limit, fatal: fatal}
}

// Do runs one write. After a failure nothing is written any more.
func (g *Guard) Do(what string, write func() error) error {
	if err := g.err(); err != nil {
		return err
	}
	done := g.watch(what)
	err := write()
	done()
	if err != nil {
		err = fmt.Errorf("%s: %w", what, err)
		g.fail(err)
		return err
	}
	return g.err()
}

// Stalls reports whether a write has been waiting for a tenth of the limit.
func (g *Guard) Stalls() bool { return g.stalled.Load() > 0 }

// watchSteps is the number of steps in which a write's time is counted. While the
// process is stopped, at most one of them elapses.
const watchSteps = 10

// watch reports a failure unless done is called in time.
func (g *Guard) watch(what string) (done func()) {
	var mu sync.Mutex
	var timer *time.Timer
	left, isStalled := watchSteps, false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(g.limit/watchSteps, func() {
		mu.Lock()
		defer mu.Unlock()
		if left == watchSteps {
			g.stalled.Add(1)
			isStalled = true
		}

		left--
		switch {
		case left > 0:
			timer.Reset(g.limit / watchSteps)
		case left == 0:
			g.fail(fmt.Errorf("%s: the disk did not answer within %v", what, g.limit))
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		if isStalled {
			g.stalled.Add(-1)
		}
		left = 0
		timer.Stop()
	}
}

func (g *Guard) err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failed
}

func (g *Guard) fail(err error) {
	g.mu.Lock()
	first := g.failed == nil
	if first {
		g.failed = err
	}
	g.mu.Unlock()
	if first {
		g.fatal(err)
	}
}
