//go:build faults

package machines_test

import (
	"context"
	"testing"

	"waypoint/test/harness"
	"waypoint/test/machines"
)

// sees runs a command that must succeed and print a text, and returns all that it prints.
func sees(t *testing.T, ctx context.Context, s *machines.Swarm, want string, args ...string) string {
	t.Helper()
	return harness.Prints(t, s.Cluster.Command(ctx, args...), 0, want) // on a busy machine, "up" takes longer than Run allows
}
