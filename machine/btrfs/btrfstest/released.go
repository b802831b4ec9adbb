package btrfstest

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"waypoint/machine/btrfs"
)

// FormatAsReleased makes the image of a store that has not been opened yet as release 0.4 does, with nodes of 16 KiB.
func FormatAsReleased(t testing.TB, cfg btrfs.Config) {
	t.Helper()
	if err := os.WriteFile(cfg.File, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(cfg.File, int64(cfg.Limit)); err != nil {
		t.Fatal(err)
	}
	for attempt := 1; ; attempt++ {
		output, err := exec.Command("mkfs.btrfs", "--nodiscard", "--metadata=dup", "--nodesize=16384", cfg.File).CombinedOutput()
		if err == nil {
			return
		}
		// The program gives up if another test detaches a loop device at the wrong moment.
		if attempt == 10 || !bytes.Contains(output, []byte("cannot check mount status")) {
			t.Fatalf("mkfs.btrfs: %v: %s", err, output)
		}
	}
}
