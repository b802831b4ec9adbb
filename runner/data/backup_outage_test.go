package data

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/internal/task"
)

func TestOnlyALastingOutageEndsABackup(t *testing.T) {
	away := errors.New("cannot reach the store")
	for name, c := range map[string]struct {
		probes []error // Later probes succeed.
		want   error
		takes  time.Duration
	}{
		"no outage":     {nil, nil, time.Hour},
		"short outages": {[]error{nil, away, nil, away}, nil, time.Hour},
		"from before":   {[]error{away}, away, 0},
		"in the middle": {[]error{nil, nil, away, away}, away, 3 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			probe := func(context.Context) error {
				if len(c.probes) == 0 {
					return nil
				}
				result := c.probes[0]
				c.probes = c.probes[1:]
				return result
			}
			began := time.Now()
			err := whileBucketWorks(t.Context(), probe, func(ctx context.Context) error { return task.Sleep(ctx, time.Hour) })
			if took := time.Since(began); !errors.Is(err, c.want) || took != c.takes {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, took, c.want, c.takes)
			}
		})
	}
}
