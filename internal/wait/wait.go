// Package wait lets tests poll for a condition. Only tests may import it.
package wait

import (
	"testing"
	"time"
)

// The pause between two checks grows with the time waited: a check may be a call to a browser or an
// engine, and would keep a core busy.
const (
	minPause = 2 * time.Millisecond
	maxPause = 250 * time.Millisecond
)

// For waits until done returns true, and fails the test after timeout. what completes the
// message "timed out after 5s waiting for ...".
func For(t testing.TB, timeout time.Duration, what string, done func() bool) {
	t.Helper()
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	for start := time.Now(); !done(); {
		select {
		case <-time.After(min(minPause+time.Since(start)/16, maxPause)):
		case <-deadline.C:
			if done() {
				return
			}
			t.Fatalf("timed out after %s waiting for %s", timeout, what)
		}
	}
}
