package btrfstest

import (
	"os/exec"
	"sync"
	"testing"

	"waypoint/machine/btrfs"
)

// Freeze makes all writes to an open store from New wait, until thaw is called or the test ends.
func Freeze(t testing.TB, cfg btrfs.Config) (thaw func()) {
	t.Helper()
	// The shell thaws the store when its input ends, also if the test is killed. A directory that is no mount point
	// would stand for the file system of the machine.
	const script = `mountpoint -q "$0"; trap '' PIPE; fsfreeze -f "$0"; trap 'fsfreeze -u "$0"' EXIT; echo; cat`
	shell := exec.Command("setsid", "sh", "-ec", script, cfg.Dir)
	input, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	thaw = sync.OnceFunc(func() {
		_ = input.Close()
		if err := shell.Wait(); err != nil {
			t.Errorf("freeze and thaw %s: %v", cfg.Dir, err)
		}
	})
	t.Cleanup(thaw)
	_, err = output.Read(make([]byte, 1))
	if err != nil {
		t.Fatal(err)
	}
	return thaw
}
