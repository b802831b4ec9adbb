package btrfs

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"waypoint/internal/clock"
	"waypoint/internal/task"
)

// This file tells a store that hangs from one that is slow. A call may take long for many good reasons, so a long call
// only starts a probe. The store hangs if that probe waits, and the store's disks complete no work meanwhile.

const (
	// overdueAfter is how long a call may take before the store is probed, and the pause between two probes.
	overdueAfter = 2 * time.Second
	// defaultHangLimit is also the time after which Linux gives up a request to a SCSI or NVMe disk.
	defaultHangLimit = 30 * time.Second
	// looksPerLimit is how often the disks are looked at within the limit. Looks are counted instead of seconds, so
	// that a pause of the whole machine does not count.
	looksPerLimit = 30
	// readingLimits is how many limits a store may spend without a write, if its disks read or have no counters. A
	// frozen file system can be read forever.
	readingLimits = 3
)

// watchdog knows whether calls to a store are overdue.
type watchdog struct {
	overdue atomic.Int64
	alarm   chan struct{}          // has a value if a call has become overdue
	disks   atomic.Pointer[string] // the directory in /sys that lists the store's disks; nil until it is mounted
}

// begin notes the start of a call that may wait for the disk. The returned function notes its end.
func (w *watchdog) begin() (end func()) {
	timer := time.AfterFunc(overdueAfter, func() {
		w.overdue.Add(1)
		task.Wake(w.alarm)
	})
	return func() {
		if !timer.Stop() {
			w.overdue.Add(-1)
		}
	}
}

// keepProbing probes the store as long as calls are overdue. An idle store is never probed.
func (s *Store) keepProbing(ctx context.Context) error {
	for {
		select {
		case <-s.watchdog.alarm:
		case <-ctx.Done():
			return ctx.Err()
		}
		for s.watchdog.overdue.Load() > 0 {
			_ = s.supervise(ctx, s.Probe) // A store that fails does not hang, and its callers get their own errors.
			if err := task.Sleep(ctx, overdueAfter); err != nil {
				return err
			}
		}
	}
}

// Probe makes a small change, and returns when that is on the disk. It does not return while the store hangs.
func (s *Store) Probe() error {
	defer s.watchdog.begin()()
	if err := os.Chtimes(s.cfg.volumes(), time.Time{}, clock.Now()); err != nil {
		return err
	}
	return s.commit()
}

// supervise runs work that waits for nothing but the store, and calls OnHang if that hangs.
func (s *Store) supervise(ctx context.Context, work func() error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var watcher task.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		interval := cmp.Or(s.cfg.HangLimit, defaultHangLimit) / looksPerLimit
		var waiting stall
		for !waiting.isHang() {
			if task.Sleep(ctx, interval) != nil {
				return
			}
			waiting.observe(s.watchdog.completed())
		}
		s.cfg.Logger.Error("the volume storage hangs", "dir", s.cfg.Dir)
		s.cfg.OnHang(true)
		<-ctx.Done()
		s.cfg.Logger.Info("the volume storage answers again", "dir", s.cfg.Dir)
		s.cfg.OnHang(false)
	})
	return work()
}

// requests counts what disks have completed. The zero value means that they have no counters.
type requests struct{ reads, writes uint64 }

// completed reads the counters of the store's disks, without touching the store.
func (w *watchdog) completed() (sum requests) {
	dir := w.disks.Load()
	if dir == nil {
		return sum
	}
	disks, _ := os.ReadDir(*dir)
	for _, disk := range disks {
		line, _ := os.ReadFile(filepath.Join(*dir, disk.Name(), "stat"))
		var reads, writes, other uint64
		if _, err := fmt.Sscan(string(line), &reads, &other, &other, &other, &writes); err != nil {
			return requests{}
		}
		sum.reads += reads
		sum.writes += writes
	}
	return sum
}

// stall counts the looks in a row at which disks have made no progress.
type stall struct {
	last          requests
	withoutAny    int
	withoutWrites int
}

func (s *stall) observe(now requests) {
	s.withoutAny++
	s.withoutWrites++
	if now != s.last || now == (requests{}) {
		s.withoutAny = 0
	}
	if now.writes != s.last.writes {
		s.withoutWrites = 0
	}
	s.last = now
}

func (s *stall) isHang() bool {
	return s.withoutAny >= looksPerLimit || s.withoutWrites >= readingLimits*looksPerLimit
}
