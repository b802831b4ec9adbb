// Package detour makes a call on a second way if the first one gives no answer, as when one link between two machines
// is broken. The call must be safe to make twice.
//
// It must not know what the ways are.
package detour

import (
	"context"
	"time"

	"waypoint/errs"
	"waypoint/internal/task"
)

// delay is how long the direct way has to itself. It leaves the second way as long before an edge gives up an instance.
const delay = time.Second

// Call returns the result of direct, unless that is slow or gets no answer, and around succeeds first.
func Call[T any](ctx context.Context, direct, around func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var second T
	var secondErr error
	ended := make(chan struct{})
	goAround := func() {
		defer close(ended)
		secondErr = task.Protect(func() (err error) {
			second, err = around(ctx)
			return err
		})
		if secondErr == nil {
			cancel()
		}
	}
	timer := time.AfterFunc(delay, goAround)

	first, err := direct(ctx)
	hasBegun := !timer.Stop()
	if err == nil || errs.Answered(err) {
		return first, err
	}

	if !hasBegun {
		goAround()
	}
	<-ended
	if secondErr != nil {
		return first, err
	}
	return second, nil
}
