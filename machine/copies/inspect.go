package copies

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
)

// This file finds the files that a machine cannot read. The counters of btrfs and a scrub only say that a store has
// errors. An inspection then reads all volumes, and so names the files in each volume and fork that shares a bad block.

const (
	defaultCheckInterval = 7 * 24 * time.Hour
	// countInterval is about the time between two looks at the counters of btrfs.
	countInterval = 4 * time.Second
	// A scrub pauses restFactor times as long as it has worked. So do inspections and rebuilds before they are repeated.
	restFactor = 9
	// While files are damaged, an inspection looks for replaced ones in one part in reinspectShare of the time.
	reinspectShare = 50
	// checkRetryPause is the pause after a scrub or a comparison has failed.
	checkRetryPause = time.Hour
	// repairNews is how long a copy reports that it was rebuilt, so that users hear of damage that ends by itself.
	repairNews = time.Hour
)

// checkStore looks for damage once the store is open, and a server has said which volumes it keeps.
func (s *Service) checkStore(ctx context.Context) error {
	s.cluster.await(ctx, func(c *cluster) bool { return c.self != "" })
	s.own.await(ctx, func(o *own) bool { return o.store != nil })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	c := checker{service: s, health: s.health, store: s.own.get().store, interval: s.cfg.CheckInterval}
	return task.Run(ctx, c.keepCounting, c.keepScrubbing, c.keepInspecting)
}

// checker looks for damage in an open store.
type checker struct {
	service  *Service
	health   *healthFile
	store    *btrfs.Store
	interval time.Duration
}

func (c checker) warn(ctx context.Context, message string, err error) {
	if ctx.Err() == nil {
		c.service.cfg.Logger.Warn(message, "error", err)
	}
}

// keepCounting reads the counters for the reports, which must not wait for a disk themselves.
func (c checker) keepCounting(ctx context.Context) error {
	for ctx.Err() == nil {
		pause := min(c.interval, countInterval+btrfs.UntilNextLook())
		if err := c.count(); err != nil {
			c.warn(ctx, "failed to read the error counters of the volume storage", err)
			pause = warnInterval
		}
		for id, v := range c.health.get().Volumes {
			if v != nil && v.integrity() != nil {
				c.forgetOutdated(id, *v)
			}
		}
		_ = task.Sleep(ctx, pause)
	}
	return ctx.Err()
}

func (c checker) count() error {
	count, err := c.store.Errors()
	if err == nil {
		c.health.change(func(h *health) { h.Errors.Devices = count })
	}
	return err
}

// forgetOutdated ends the report of an old repair, and that of differing files which a user has deleted.
func (c checker) forgetOutdated(id string, known volumeHealth) {
	_, err := os.Lstat(c.store.Volume(id).KeptPath())
	isDeleted := known.DifferingPath != "" && errors.Is(err, fs.ErrNotExist)
	c.health.changeVolume(id, func(v *volumeHealth) {
		if isDeleted {
			v.DifferingPath, v.DifferingFile = "", ""
		}
		if time.Since(v.RepairedAt) > repairNews {
			v.Repaired = nil
		}
	})
}

// keepScrubbing scrubs the store once in each interval. After a restart, it goes on with the next chunk.
func (c checker) keepScrubbing(ctx context.Context) error {
	c.health.change(func(h *health) { h.ScrubAt = schedule(h.ScrubAt, time.Now(), c.interval) })
	var pause time.Duration
	for task.Sleep(ctx, max(pause, time.Until(c.health.get().ScrubAt))) == nil {
		began := time.Now()
		next, isDamaged, err := c.store.Scrub(ctx, c.health.get().Scrubbed)
		if err != nil {
			c.warn(ctx, "failed to scrub the volume storage; retrying", err)
			pause = min(c.interval, checkRetryPause)
			continue
		}
		pause = restFactor * time.Since(began)
		c.health.change(func(h *health) {
			h.Scrubbed = next
			if isDamaged {
				h.Errors.Chunks++
			}
			if next == (btrfs.Position{}) {
				h.ScrubAt = time.Now().Add(c.interval)
			}
		})
	}
	return ctx.Err()
}

// keepInspecting inspects all volumes after new errors, and now and then while some have unreadable files.
func (c checker) keepInspecting(ctx context.Context) error {
	hasNewErrors := func(h *health) bool { return h.Errors != h.Inspected }
	var took time.Duration
	for c.health.await(ctx, func(h *health) bool { return hasNewErrors(h) || c.hasUnreadable(h) }) {
		c.health.awaitFor(ctx, max(min(c.interval, time.Minute), reinspectShare*took), hasNewErrors)
		began := time.Now()
		err := c.inspectAll(ctx)
		took = time.Since(began)
		pause := restFactor * took
		if err != nil {
			c.warn(ctx, "failed to look for damaged files; retrying", err)
			pause = max(pause, min(c.interval, warnInterval))
		}
		if task.Sleep(ctx, min(pause, c.interval)) != nil {
			break
		}
	}
	return ctx.Err()
}

// hasUnreadable reports whether a volume that the cluster lists has files that cannot be read.
func (c checker) hasUnreadable(h *health) bool {
	for id := range c.service.cluster.get().volumes {
		if d := h.of(id).Damage; d != nil && !d.Differs {
			return true
		}
	}
	return false
}

func (c checker) inspectAll(ctx context.Context) (err error) {
	before := c.health.get().Errors
	hasFound := false
	for id, v := range c.service.cluster.get().volumes {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		found, failure := c.service.inspect(ctx, c.store.Volume(id), v)
		hasFound = hasFound || found != nil
		err = errors.Join(err, failure)
	}
	if err := errors.Join(err, c.count()); err != nil {
		return err
	}
	c.health.change(func(h *health) {
		h.Inspected = before
		if hasFound {
			h.Inspected.Devices = h.Errors.Devices // The inspection's own failed reads have counted too.
		}
	})
	return nil
}

// inspect reads a volume's present files and its snapshots. It records and returns the damage, which may be none.
func (s *Service) inspect(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) (*damage, error) {
	before := s.health.get().of(v.GetId())
	found, err := findDamage(ctx, files, v)
	if err != nil && found == nil {
		return nil, fmt.Errorf("read volume %s: %w", v.GetId(), err)
	}
	if found != nil && before.Damage == nil {
		s.cfg.Logger.Error("a volume has damaged files", "dir", files.Dir(), "files", found.proto().DescribeFiles())
	}
	s.health.changeVolume(v.GetId(), func(h *volumeHealth) {
		wasRebuilt := !h.RepairedAt.Equal(before.RepairedAt)
		// Reading cannot show that a difference from the writer has ended.
		if !wasRebuilt && !h.Damage.proto().GetDiffers() {
			h.Damage = found
		}
	})
	return found, nil
}

// findDamage returns the damage of a volume's present files, or else that of its snapshots, or nil.
func findDamage(ctx context.Context, files *btrfs.Volume, v *copiespb.Volume) (*damage, error) {
	seen := btrfs.Seen{}
	found := &damage{}
	read := func(pin *btrfs.Pin, err error) error {
		if pin == nil {
			return err
		}
		defer pin.Close()
		return pin.FindDamage(ctx, seen, found.add)
	}
	err := read(pinPresent(files))
	if len(found.Files) > 0 {
		return found, err
	}
	found.OnlySnapshots = true
	for _, r := range namedRounds(v) {
		failure := read(files.Pin(files.SnapshotPath(r.name())))
		if !errors.Is(failure, fs.ErrNotExist) {
			err = errors.Join(err, failure)
		}
	}
	if len(found.Files) > 0 {
		return found, err
	}
	return nil, err
}

// pinPresent pins the writable files of a volume, or else its newest round. It returns nil if there are neither.
func pinPresent(files *btrfs.Volume) (*btrfs.Pin, error) {
	live, err := files.Live()
	if err != nil {
		return nil, err
	}
	if live != 0 {
		return files.Pin(files.LivePath(live))
	}
	stored, err := storedRounds(files)
	if len(stored) == 0 {
		return nil, err
	}
	return files.Pin(files.SnapshotPath(stored.newest().name()))
}

// countersProblem says what the operator should do about the errors that btrfs has counted, or returns "".
func (s *Service) countersProblem(tornFile string) string {
	if s.health.get().Errors.Devices == 0 {
		return ""
	}
	if tornFile != "" {
		return fmt.Sprintf(`btrfs has counted errors, probably from an app's direct writes: check the file %.300q, `+
			`and see "Direct writes" in "waypoint help volumes"`, tornFile)
	}
	return fmt.Sprintf(`btrfs has counted errors: look at "journalctl -k" and check the disk, `+
		`then run "btrfs device stats --reset %s"`, s.cfg.Store.Dir)
}
