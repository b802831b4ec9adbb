package btrfs_test

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// watched returns the configuration of a store that hangs after a short time.
func watched(t *testing.T, limit time.Duration) (cfg btrfs.Config, isHung *atomic.Bool) {
	isHung = &atomic.Bool{}
	cfg = btrfstest.New(t)
	cfg.HangLimit = limit
	cfg.OnHang = isHung.Store
	return cfg, isHung
}

func TestAStoreHangsWithItsDisk(t *testing.T) {
	t.Parallel()
	disk := btrfstest.New(t)
	disk.Limit = 0
	open(t, disk)
	cfg, isHung := watched(t, time.Second)
	cfg.File = filepath.Join(disk.Dir, "store.img")
	store := open(t, cfg)
	run(t, store)
	p := pairOf(t, store, store, "v")
	thaw := btrfstest.Freeze(t, disk)
	done := make(chan error, 1)
	go func() { done <- p.writer.Snapshot(1, "late") }()
	wait.For(t, time.Minute, "the hang", isHung.Load)
	thaw()
	must.NoError(t, <-done)
	wait.For(t, time.Minute, "the end of the hang", func() bool { return !isHung.Load() })
}

func TestAStoreThatHangsWhileItIsOpenedSaysSo(t *testing.T) {
	t.Parallel()
	cfg, isHung := watched(t, time.Second/2)
	must.NoError(t, open(t, cfg).Close())
	thaw := btrfstest.Freeze(t, cfg)
	done := make(chan error, 1)
	go func() {
		store, err := btrfs.Open(t.Context(), cfg)
		if err == nil {
			err = store.Close()
		}
		done <- err
	}()
	wait.For(t, time.Minute, "the hang", isHung.Load)
	thaw()
	must.NoError(t, <-done)
}

func TestAStoreWhoseDiskIsBusyDoesNotHang(t *testing.T) {
	t.Parallel()
	const limit = 2 * time.Second
	cfg, isHung := watched(t, limit)
	store := open(t, cfg)
	var longest time.Duration
	must.NoError(t, store.Supervise(t.Context(), func() error {
		began := time.Now()
		last := began
		wait.For(t, time.Minute, "one piece of work to outlast all limits", func() bool {
			must.NoError(t, store.Probe())
			longest = max(longest, time.Since(last))
			last = time.Now()
			return isHung.Load() || time.Since(began) > 4*limit
		})
		// On an overloaded machine, the disk can really stand still.
		if isHung.Load() && longest < limit/2 {
			t.Error("the volume storage hangs although its disk completes writes")
		}
		return nil
	}))
}
