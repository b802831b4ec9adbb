package job

import (
	"context"
	"sync"
	"time"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

// A Watcher notifies changed when there is a reason to look again, until ctx ends.
type Watcher func(ctx context.Context, changed chan<- struct{})

// Every returns a watcher that notifies at each interval.
func Every(interval time.Duration) Watcher {
	return func(ctx context.Context, changed chan<- struct{}) {
		for task.Sleep(ctx, interval) == nil {
			task.Wake(changed)
		}
	}
}

// Backoff returns a watcher whose pauses grow from shortest to longest.
func Backoff(shortest, longest time.Duration) Watcher {
	return func(ctx context.Context, changed chan<- struct{}) {
		pause := backoff.New(shortest, longest)
		for pause.Wait(ctx) == nil {
			task.Wake(changed)
		}
	}
}

// WaitUntil calls done at once, after each notification by a watcher, and at the time limit, until done returns true.
// It reports whether done has returned true before ctx ended.
func WaitUntil(ctx context.Context, limit time.Duration, done func() bool, watchers ...Watcher) bool {
	if done() {
		return true
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	changed := make(chan struct{}, 1)
	for _, watch := range watchers {
		watching.Go(func() { watch(limited, changed) })
	}
	for {
		select {
		case <-limited.Done():
			return ctx.Err() == nil && done()
		case <-changed:
			if done() {
				return true
			}
		}
	}
}

// Await polls missing until it returns "" or an error, for at most limit. Otherwise missing returns what is still to
// happen, which completes the message "waited for".
func Await(ctx context.Context, limit time.Duration, missing func() (string, error)) (err error) {
	var what string
	isOver := func() bool {
		what, err = missing()
		return err != nil || what == ""
	}
	switch {
	case WaitUntil(ctx, limit, isOver, Backoff(20*time.Millisecond, 500*time.Millisecond)):
		return err
	case ctx.Err() != nil:
		return errs.New(errs.Canceled, "wait for %s: %w", what, context.Cause(ctx))
	}
	return errs.New(errs.Deadline, "waited %s for %s", limit, what)
}
