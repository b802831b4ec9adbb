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

// For waits until done returns true, and fails the test after a timeout that is Scaled. what completes the
// message "timed out after 5s waiting for ...".
func For(t testing.TB, timeout time.Duration, what string, done func() bool) {
	t.Helper()
	if !poll(done, func(start time.Time) bool { return Expired(start, timeout) }) {
		t.Fatalf("timed out after %s waiting for %s", timeout, what)
	}
}

// Within is For with a limit that does not grow, for a test that is about that limit.
func Within(t testing.TB, limit time.Duration, what string, done func() bool) {
	t.Helper()
	if !poll(done, func(start time.Time) bool { return time.Since(start) >= limit }) {
		t.Fatalf("timed out after %s waiting for %s", limit, what)
	}
}

// poll reports whether done has returned true in time.
func poll(done func() bool, isLate func(start time.Time) bool) bool {
	for start := time.Now(); !done(); {
		if isLate(start) {
			return done()
		}
		<-time.After(min(minPause+time.Since(start)/16, maxPause))
	}
	return true
}
