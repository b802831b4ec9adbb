//go:build linux

package faults

import (
	"os"
	"testing"

	"waypoint/test/harness"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == appCommand {
		os.Exit(serveApp())
	}
	os.Exit(harness.Main(&binDir, m.Run, buildTags()...))
}
