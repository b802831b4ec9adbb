//go:build linux && faults

package faults

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const day = 24 * time.Hour

// jumpUntilHeld lets the clock of the only node jump ahead of off, until the cluster's time does
// not follow: it does after a start, until a node has seen for once that they agree.
func (w *testbed) jumpUntilHeld(ctx context.Context, off time.Duration) error {
	var jumped time.Time
	return harness.Until(ctx, time.Minute, func() error {
		if time.Since(jumped) > 3*time.Second {
			off, jumped = off+2*day, time.Now()
			if err := w.setClock(0, off); err != nil {
				return err
			}
		}
		var reply clusterpb.AcceptClockResponse
		err := w.cluster.Query(ctx, &reply, "operator", "clock", "accept", "-check")
		if err == nil && !reply.GetHeld() {
			err = errors.New("cluster time follows a clock that jumps")
		}
		return err
	})
}

// TestClocksAsDocumented runs what docs/operations/by-hand.md says about clocks: a server that was off for
// months, clocks that jump ahead, and a clock in 1970.
func TestClocksAsDocumented(t *testing.T) {
	guide, err := harness.ReadGuide("operations/by-hand.md")
	must.NoError(t, err)
	w := &testbed{dir: t.TempDir()}
	w.cluster = harness.New(binDir, w.dir)
	w.cluster.NodeEnv = func(n int) []string { return []string{"WAYPOINT_TEST_CLOCK=" + w.clockFile(n)} }
	t.Cleanup(func() {
		for _, n := range w.cluster.Nodes {
			n.Kill()
		}
	})
	check := func(err error) {
		t.Helper()
		must.NoError(t, err)
	}
	shows := func(text string) {
		t.Helper()
		if err := guide.Shows(text); err != nil {
			t.Error(err)
		}
	}
	check(w.setClock(0, 0))
	check(w.cluster.StartFirst(t.Context()))
	n := w.cluster.Nodes[0]
	restart := func(off time.Duration) error {
		t.Helper()
		check(n.Terminate(t.Context()))
		check(w.setClock(0, off))
		return n.Start(t.Context())
	}

	check(restart(200 * day))
	if _, err := w.cluster.Run(t.Context(), "project", "list"); err != nil {
		t.Error(err)
	}
	shows(regexp.MustCompile(`.*renewed this node's certificate.*`).FindString(n.LastLog(100)))

	check(w.jumpUntilHeld(t.Context(), 200*day))
	for _, flags := range [][]string{{"-check"}, nil} {
		args := append([]string{"operator", "clock", "accept"}, flags...)
		out, err := w.cluster.Run(t.Context(), args...)
		check(err)
		shows("$ waypoint " + strings.Join(args, " ") + "\n" + out)
	}

	if err := restart(-time.Duration(time.Now().UnixNano())); err == nil {
		t.Fatal("the server starts in 1970")
	}
	shows(n.LastLog(1))
}
