// Package backoff implements exponential backoff with jitter, so that clients that fail
// at the same time do not retry at the same time.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"

	"waypoint/internal/task"
)

// Backoff computes the delay before the next attempt. It is not safe for concurrent use.
type Backoff struct {
	min, max, next time.Duration
}

// New returns a Backoff with delays from about min to max. It raises min to 1 ms if it is
// not positive, and max to min if it is lower.
func New(min, max time.Duration) *Backoff {
	if min <= 0 {
		min = time.Millisecond
	}
	if max < min {
		max = min
	}
	return &Backoff{min: min, max: max, next: min}
}

// Next returns the next delay, a random time between half of the current step and the
// whole step, and doubles the step.
func (b *Backoff) Next() time.Duration {
	step := b.next
	if b.next > b.max/2 {
		b.next = b.max
	} else {
		b.next *= 2
	}
	half := step / 2
	return half + rand.N(step-half+1)
}

// Reset goes back to the first step. Call it after a success.
func (b *Backoff) Reset() { b.next = b.min }

// Wait waits for the next delay, or returns ctx's error when ctx is done.
func (b *Backoff) Wait(ctx context.Context) error {
	return task.Sleep(ctx, b.Next())
}
