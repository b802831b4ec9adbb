package harness

import (
	"context"
	"fmt"
	"time"

	"waypoint/internal/wait"
)

// Until tries check until it returns nil. It gives up after a timeout that grows on busy cores: see wait.Scaled. Most checks
// start a process, so the pauses grow from 100 to 500 ms.
func Until(ctx context.Context, timeout time.Duration, check func() error) error {
	for start := time.Now(); ; {
		err := check()
		if err == nil {
			return nil
		}
		pause := min(100*time.Millisecond+time.Since(start)/16, 500*time.Millisecond)
		if Pause(ctx, pause) != nil || wait.Expired(start, timeout) {
			return fmt.Errorf("%w (waited for %s)", err, time.Since(start).Round(time.Second))
		}
	}
}

// Within is Until for a limit that the product promises, and that therefore does not grow.
func Within(ctx context.Context, limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return Until(ctx, limit, check)
}
