package archiver

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/internal/need"
	"waypoint/test/must"
)

func TestArchivesDoNotFillTheDisk(t *testing.T) {
	need.Root(t)
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		mount := func(flags uintptr, options string) {
			must.NoError(t, syscall.Mount("tmpfs", n.Dir, "tmpfs", flags, options))
		}
		must.NoError(t, os.Mkdir(n.Dir, 0o700))
		mount(0, "size=1g")
		defer syscall.Unmount(n.Dir, 0)
		n.run(time.Minute)
		mount(syscall.MS_REMOUNT, "size=100m")
		if _, problem := n.run(time.Hour); !strings.Contains(problem, "99 MiB are free, and 256 MiB must be") {
			t.Errorf("on a nearly full disk: %q", problem)
		}
		mount(syscall.MS_REMOUNT|syscall.MS_RDONLY, "size=1g")
		if _, problem := n.run(time.Hour); !strings.Contains(problem, "read-only file system") {
			t.Errorf("on a read-only disk: %q", problem)
		}
		n.has(at("0000"))
	})
}
