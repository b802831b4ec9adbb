package entrypoint

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// hold keeps a container running, so that Docker keeps the container's networks on the machine. It returns when the
// limit has passed, or with a delay after ctx has ended.
func hold(ctx context.Context, limitText, delayText string) error {
	limit, limitErr := time.ParseDuration(limitText)
	delay, delayErr := time.ParseDuration(delayText)
	if err := errors.Join(limitErr, delayErr); err != nil {
		return fmt.Errorf("read the arguments of --hold: %w", err)
	}
	select {
	case <-time.After(limit):
	case <-ctx.Done():
		<-time.After(delay)
	}
	return nil
}
