// Package btrfstest gives tests small stores on real btrfs. Only tests may import it.
package btrfstest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/need"
	"waypoint/machine/btrfs"
)

// New returns the configuration of a store of 256 MiB in a temporary folder. Opening it makes it, and the end of the
// test unmounts it. New skips the test if it does not run as root, or if the machine cannot have a store.
func New(t testing.TB) btrfs.Config {
	t.Helper()
	need.Root(t)
	if err := btrfs.Supported(); err != nil {
		t.Skipf("this test needs btrfs: %v", err)
	}
	dir := t.TempDir()
	cfg := btrfs.Config{
		Dir:    filepath.Join(dir, "store"),
		File:   filepath.Join(dir, "store.img"),
		Limit:  256 << 20,
		Logger: hclog.NewNullLogger(),
	}
	t.Cleanup(func() {
		// This fails if the test has not opened the store. A mount that stays fails the removal of the folder.
		_ = exec.Command("umount", "--lazy", cfg.Dir).Run()
	})
	return cfg
}
