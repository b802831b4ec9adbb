package task

import (
	"context"
	"time"
)

// Sleep waits for d and returns nil. If ctx ends first, Sleep returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
