package entrypoint

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/test/must"
)

func TestHoldEndsAtItsLimitOrAfterItsDelay(t *testing.T) {
	for stopAfter, want := range map[time.Duration]time.Duration{
		time.Hour:   10 * time.Minute,
		time.Minute: time.Minute + 3*time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), stopAfter)
			defer cancel()
			began := time.Now()
			must.NoError(t, hold(ctx, "10m0s", "3s"))
			if held := time.Since(began); held != want {
				t.Errorf("with a stop after %s, hold has returned after %s, want %s", stopAfter, held, want)
			}
		})
	}
}
