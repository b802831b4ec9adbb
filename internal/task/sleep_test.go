package task_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/internal/task"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()

		err := task.Sleep(ctx, time.Second)
		if err != nil || time.Since(start) != time.Second {
			t.Errorf("a sleep of 1s returned %v after %s", err, time.Since(start))
		}
		err = task.Sleep(ctx, time.Hour)
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("a sleep beyond the context's minute returned %v after %s", err, time.Since(start))
		}
	})
}
