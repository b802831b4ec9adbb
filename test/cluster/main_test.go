package cluster

import (
	"os"
	"testing"

	"waypoint/test/harness"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) { os.Exit(harness.Main(&binDir, m.Run)) }
