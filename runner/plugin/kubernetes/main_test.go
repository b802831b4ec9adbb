//go:build kubernetes

package kubernetes

import (
	"os"
	"testing"

	"waypoint/test/kubenode"
)

// TestMain starts a real cluster, which takes the place of the fake in all tests.
func TestMain(m *testing.M) { os.Exit(kubenode.Main(m.Run)) }
