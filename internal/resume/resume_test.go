package resume

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhenRunEnds(t *testing.T) {
	awake := make(chan struct{})
	close(awake)
	for name, test := range map[string]struct {
		policy      Policy
		progresses  bool
		want        error
		least, most time.Duration
	}{
		"pauses grow until the context ends": {want: io.EOF, least: time.Minute, most: time.Minute},
		"at the limit":                       {policy: Policy{Limit: 3 * time.Second}, want: io.EOF, least: 3 * time.Second, most: 3 * time.Second},
		"progress resets pauses and limit":   {policy: Policy{Limit: 3 * time.Second}, progresses: true, least: 5 * time.Second, most: 10 * time.Second},
		"at a permanent error":               {policy: Policy{Retry: func(error) bool { return false }}, want: io.EOF},
		"waking skips the pauses":            {policy: Policy{Wake: func() <-chan struct{} { return awake }}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			test.policy.MinPause, test.policy.MaxPause = time.Second, time.Hour
			begun, failures := time.Now(), 0
			err := test.policy.Run(ctx, func(_ context.Context, progress func()) error {
				if test.progresses {
					progress()
				}
				if failures++; failures <= 10 {
					return io.EOF
				}
				return nil
			})
			if took := time.Since(begun); err != test.want || took < test.least || took > test.most {
				t.Errorf("%s: %v after %s", name, err, took)
			}
		})
	}
}
