package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"waypoint/test/harness"
)

const (
	probes    = 6  // writers, spread over the nodes
	kills     = 20 // of our leader, in each way
	peerKills = 5  // of etcd's
	warmUp    = 10 // writes of each probe before the leader is stopped, and after
)

// measureFailover measures how long writers wait when the leader is killed, and
// when it is asked to stop.
func (o options) measureFailover(ctx context.Context, c *harness.Cluster) ([]row, error) {
	if _, err := c.Run(ctx, "project", "apply", benchProject); err != nil {
		return nil, err
	}
	peer, err := o.startPeer(ctx, c.Dir)
	if err != nil {
		return nil, err
	}
	defer peer.stop()
	killed, err := killAlternately(ctx, c, peer, syscall.SIGKILL)
	if err != nil {
		return nil, err
	}
	rows := killed.rows("leader killed", peer.name(), o.beside(bar{ratioAtMost, 0.4}))
	stopped, err := killAlternately(ctx, c, peer, syscall.SIGTERM)
	if err != nil {
		return rows, err
	}
	return append(rows, stopped.rows("leader stopped", peer.name(), o.beside(bar{ratioAtMost, 0.2}))...), nil
}

// outages are what writers measured when leaders were stopped, one figure each.
type outages struct {
	wait   []float64 // the longest time between two successes of any one writer, ms
	failed []float64 // failed calls
}

// comparison is the outages of both systems.
type comparison struct{ ours, theirs outages }

// rows is the table of what was seen.
func (t comparison) rows(what, peer string, wait bar) []row {
	what = "failover, " + what + ": "
	return []row{
		{name: what + "a writer waits at most", unit: "ms", samples: t.ours.wait, peer: peer, against: t.theirs.wait, bar: wait},
		{name: what + "failed calls", unit: "calls", samples: t.ours.failed, peer: peer, against: t.theirs.failed, bar: bar{neverAbove, 0}},
	}
}

// killAlternately stops the leaders of both systems in turn; etcd's less often,
// after every few of ours.
func killAlternately(ctx context.Context, c *harness.Cluster, peer system, how syscall.Signal) (comparison, error) {
	stopLeaderOf := func(s system) func() (stoppedNode, error) {
		return func() (stoppedNode, error) { return s.stopLeader(ctx, how) }
	}
	var t comparison
	for n := range kills {
		if err := t.ours.measure(ctx, own{c}, stopLeaderOf(own{c})); err != nil {
			return t, err
		}
		if n%(kills/peerKills) == 0 {
			if err := t.theirs.measure(ctx, peer, stopLeaderOf(peer)); err != nil {
				return t, err
			}
		}
	}
	return t, nil
}

// measure begins a fault while writers write, adds the outage that they saw,
// and ends the fault.
func (o *outages) measure(ctx context.Context, s system, fault func() (stoppedNode, error)) (err error) {
	g, err := begin(ctx, s, load{clients: probes, op: "probe"})
	if err != nil {
		return err
	}
	w := &writerLog{answers: make([][]time.Time, probes)}
	var reading sync.WaitGroup
	reading.Go(func() { w.read(g) })
	stop := sync.OnceValue(func() error {
		g.signal(syscall.SIGTERM)
		reading.Wait()
		return g.end()
	})
	defer func() { err = errors.Join(err, stop()) }()
	if err := w.await(ctx, time.Now()); err != nil {
		return err
	}
	hit, err := fault()
	if err != nil {
		return err
	}
	if err := w.await(ctx, time.Now()); err != nil {
		return fmt.Errorf("%s during the fault: %w", s.name(), errors.Join(err, hit.again(ctx)))
	}
	if err := stop(); err != nil {
		return err
	}
	o.wait = append(o.wait, milliseconds(w.longestWait(hit.at)))
	o.failed = append(o.failed, float64(w.failed))
	return hit.again(ctx)
}

// writerLog holds the answers that the writers got.
type writerLog struct {
	mu      sync.Mutex
	answers [][]time.Time // of successful writes, by writer
	failed  int
	last    string // the newest failure
}

// read takes answers until the generator ends.
func (w *writerLog) read(g *generator) {
	for {
		var a answer
		if err := g.out.Decode(&a); err != nil {
			if !errors.Is(err, io.EOF) {
				w.note(func() { w.last = err.Error() })
			}
			return
		}
		w.note(func() {
			if a.Error != "" {
				w.failed, w.last = w.failed+1, a.Error
				return
			}
			w.answers[a.Client] = append(w.answers[a.Client], time.Unix(0, a.At))
		})
	}
}

func (w *writerLog) note(what func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	what()
}

// await waits until every writer has had a few successes since a moment.
func (w *writerLog) await(ctx context.Context, since time.Time) error {
	return harness.Until(ctx, 30*time.Second, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for i, answers := range w.answers {
			if len(answers) < warmUp || !answers[len(answers)-warmUp].After(since) {
				return fmt.Errorf("writer %d has no success any more; the newest failure of any is %q", i, w.last)
			}
		}
		return nil
	})
}

// longestWait returns the longest time between two successes of one writer that
// ended after a moment.
func (w *writerLog) longestWait(after time.Time) (wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, answers := range w.answers {
		for i := 1; i < len(answers); i++ {
			if answers[i].After(after) {
				wait = max(wait, answers[i].Sub(answers[i-1]))
			}
		}
	}
	return wait
}
