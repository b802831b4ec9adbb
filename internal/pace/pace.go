// Package pace times loops that repeat until their context ends. It must not know what a loop does or waits for.
//
// A loop over one of its sequences ends by itself only when the context has ended, so the statement after the loop
// handles that case.
package pace

import (
	"context"
	"iter"
	"time"

	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

// Ticks yields the time at each interval, for the first time after one interval. A slow loop misses ticks.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticks := time.Tick(interval)
		for {
			select {
			case now := <-ticks:
				if !yield(now) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// UntilBeat returns the time until the clock next shows a multiple of an interval. Loops that never rest pause by it, so
// that they wake a process together, and at the same time as the calls of other machines do. Waking up costs an idle
// process more than its work.
func UntilBeat(interval time.Duration) time.Duration {
	now := time.Now().Round(0) // Other machines do not share the monotonic clock.
	return now.Truncate(interval).Add(interval).Sub(now)
}

// Beats is like Attempts, but pauses by UntilBeat.
func Beats(ctx context.Context, interval time.Duration) iter.Seq[int] {
	return attempts(ctx, func() time.Duration { return UntilBeat(interval) })
}

// Attempts yields 0 at once, even if ctx has ended. It pauses after each attempt, and then yields the next number.
func Attempts(ctx context.Context, pause time.Duration) iter.Seq[int] {
	return attempts(ctx, func() time.Duration { return pause })
}

// Backoff is like Attempts, with pauses that grow from about shortest to longest.
func Backoff(ctx context.Context, shortest, longest time.Duration) iter.Seq[int] {
	return attempts(ctx, backoff.New(shortest, longest).Next)
}

func attempts(ctx context.Context, pause func() time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		for n := 0; yield(n); n++ {
			if task.Sleep(ctx, pause()) != nil {
				return
			}
		}
	}
}
