package btrfs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"waypoint/test/must"
)

// The real program fails in this way only when it loses a race, so this one is a script. It adds a line to the image
// for each run.
func TestFormattingIsRepeatedOnlyAfterAFailedCheckOfTheMounts(t *testing.T) {
	const script = `#!/bin/sh
for image; do :; done
echo >>"$image"
[ "$(wc -l <"$image")" -gt %d ] || { echo "ERROR: %s"; exit 1; }
`
	const race = "cannot check mount status of the image: No such file or directory"
	for _, test := range []struct {
		message        string
		failures, runs int
	}{
		{message: race, failures: 2, runs: 3},
		{message: race, failures: 100, runs: formatAttempts},
		{message: "the image is too small", failures: 1, runs: 1},
	} {
		mkfs, image := filepath.Join(t.TempDir(), "mkfs"), filepath.Join(t.TempDir(), "image")
		must.NoError(t, os.WriteFile(mkfs, fmt.Appendf(nil, script, test.failures, test.message), 0o700))
		failure := format(t.Context(), mkfs, image)
		lines, err := os.ReadFile(image)
		must.NoError(t, err)
		if len(lines) != test.runs || (failure == nil) != (test.runs > test.failures) {
			t.Errorf("%+v: the program ran %d times, with the result %v", test, len(lines), failure)
		}
	}
}

func TestNodesAreNeverSmallerThanAPage(t *testing.T) {
	for pageSize, want := range map[int]bool{4 << 10: true, 16 << 10: false, 64 << 10: false} {
		if options := formatOptions(pageSize); slices.Contains(options, "--nodesize=4096") != want {
			t.Errorf("with pages of %d bytes, the options are %q", pageSize, options)
		}
	}
}
