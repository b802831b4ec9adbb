package cluster

import (
	"fmt"
	"os"
	"testing"

	"waypoint/test/harness"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	var err error
	if binDir, err = os.MkdirTemp("", "waypoint-cluster-bin-"); err == nil {
		defer os.RemoveAll(binDir)
		err = harness.Build(binDir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
