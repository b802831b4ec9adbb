package engine

import (
	"context"
	"errors"
	"testing"

	"github.com/containerd/errdefs"

	"waypoint/errs"
)

// An engine that is no manager answers with the same status, and has no services.
func TestASwarmWithoutALeaderIsNotEmpty(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := withLeader(ctx, func() (int, error) {
		cancel()
		return 0, errors.Join(errdefs.ErrUnavailable, errors.New("rpc error: code = Unavailable desc = transport is closing"))
	})
	if !errs.Is(err, errs.Unavailable) || errdefs.IsUnavailable(err) {
		t.Errorf("the error is %v", err)
	}
}
