package detour

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/errs"
	"waypoint/internal/task"
)

func way(name string, takes time.Duration, err error) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		if ended := task.Sleep(ctx, takes); ended != nil {
			return "", ended
		}
		return name, err
	}
}

func TestTheSecondWayIsOnlyForACallWithoutAnAnswer(t *testing.T) {
	broken := errors.New("no route")
	refused := errs.ToStatus(errs.New(errs.Conflict, "refused"))
	const moment = time.Millisecond
	for name, c := range map[string]struct {
		direct, around func(context.Context) (string, error)
		want           string
		wantErr        error
		wantTime       time.Duration
	}{
		"a quick answer":    {way("direct", moment, nil), way("around", 0, nil), "direct", nil, moment},
		"a refusal":         {way("direct", moment, refused), way("around", 0, nil), "direct", refused, moment},
		"a failure":         {way("direct", moment, broken), way("around", 0, nil), "around", nil, moment},
		"silence":           {way("direct", time.Hour, nil), way("around", moment, nil), "around", nil, delay + moment},
		"a slow answer":     {way("direct", time.Minute, nil), way("around", 0, refused), "direct", nil, time.Minute},
		"two slow answers":  {way("direct", time.Minute, nil), way("around", time.Hour, nil), "direct", nil, time.Minute},
		"failures of both ": {way("direct", moment, broken), way("around", moment, refused), "direct", broken, 2 * moment},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				got, err := Call(t.Context(), c.direct, c.around)
				if took := time.Since(began); got != c.want || !errors.Is(err, c.wantErr) || took != c.wantTime {
					t.Errorf("Call = %q, %v after %s, want %q, %v after %s", got, err, took, c.want, c.wantErr, c.wantTime)
				}
			})
		})
	}
}
