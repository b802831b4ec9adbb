//go:build linux

package faults

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/test/harness"
)

// clockFaults are what happens to nodes' clocks.
func clockFaults() []fault {
	return []fault{{name: "clock jumps", begin: jumpClocks, slow: true}}
}

// clockFile says by how much the clock of the n-th node is off: the binaries of
// long runs look there (internal/clock).
func (w *testbed) clockFile(n int) string { return filepath.Join(w.dir, fmt.Sprintf("clock%d", n+1)) }

// setClock makes the clock of the n-th node wrong by so much. The file stays the
// same one, which a running node has mapped.
func (w *testbed) setClock(n int, off time.Duration) error {
	f, err := os.OpenFile(w.clockFile(n), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(off)), 0)
	return errors.Join(err, f.Close())
}

// clocksCanJump returns an error unless the nodes look at their clock files:
// binaries that were built otherwise would pass every jump.
func (w *testbed) clocksCanJump() error {
	for i, n := range w.members() {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", n.Pid()))
		if err != nil {
			return err
		}
		if !bytes.Contains(maps, []byte(w.clockFile(i))) {
			return fmt.Errorf("node %s does not look at %s: was it built with the tag clockjump?", n.Name, w.clockFile(i))
		}
	}
	return nil
}

// jumpClocks makes the clocks of a minority jump back and forth.
func jumpClocks(ctx context.Context, s *injection) (healFunc, error) {
	var wrong []int
	var names []string
	for range 1 + s.random.IntN((s.size-1)/2) {
		victim := s.victim(ctx)
		for n, other := range s.members() {
			if victim == other {
				wrong, names = append(wrong, n), append(names, other.Name)
			}
		}
	}
	what := "clock jumps of " + strings.Join(names, " ")
	s.timeline.note("%s", what)
	working, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		var failed []error
		for working.Err() == nil {
			n, off := wrong[s.random.IntN(len(wrong))], s.jump()
			s.timeline.note("the clock of n%d is off by %s", n+1, off)
			failed = append(failed, s.setClock(n, off))
			harness.Pause(working, s.between(300*time.Millisecond, 3*time.Second))
		}
		done <- errors.Join(failed...)
	}()
	return func(context.Context) error {
		cancel()
		failed := []error{<-done}
		for _, n := range wrong {
			failed = append(failed, s.setClock(n, 0))
		}
		s.timeline.note("end of: %s", what)
		return errors.Join(failed...)
	}, nil
}

// jump draws by how much a clock is off, from small to large errors alike.
func (s *injection) jump() time.Duration {
	most := []time.Duration{time.Second, time.Minute, time.Hour, 100 * 24 * time.Hour}[s.random.IntN(4)]
	off := s.between(0, most).Round(time.Millisecond)
	if s.random.IntN(2) == 0 {
		return -off
	}
	return off
}

// jumpMostClocks sets the clocks of a majority ahead by more than a day, and right again. The
// cluster's time must not follow: no operator accepts that. TestClocksAsDocumented does.
func jumpMostClocks(ctx context.Context, s *injection) (healFunc, error) {
	harness.Pause(ctx, 3*time.Second) // cluster time follows the clocks for a moment after a start of all nodes
	step := s.between(25*time.Hour, 48*time.Hour)
	s.timeline.note("the clocks of most nodes jump by %s", step.Round(time.Second))
	wrong := s.random.Perm(s.size)[:s.size/2+1]
	set := func(off time.Duration) (err error) {
		for _, n := range wrong {
			err = errors.Join(err, s.setClock(n, off))
		}
		return err
	}
	return func(ctx context.Context) error {
		if err := errors.Join(s.checkTime(ctx, true), set(0)); err != nil {
			return err
		}
		s.timeline.note("the clocks are right again")
		return s.checkTime(ctx, false)
	}, set(step)
}

// checkTime returns an error unless the cluster's time is right, and does or does not follow
// the clocks.
func (w *testbed) checkTime(ctx context.Context, held bool) error {
	var reply clusterpb.AcceptClockResponse
	if err := w.cluster.Query(ctx, &reply, "operator", "clock", "accept", "-check"); err != nil {
		return err
	}
	if off := time.Until(reply.GetClusterTime().AsTime()); off.Abs() > time.Minute || reply.GetHeld() != held {
		return fmt.Errorf("the cluster's time is off by %s; it does not follow the clocks: %t, want %t", off, reply.GetHeld(), held)
	}
	return nil
}
