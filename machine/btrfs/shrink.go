package btrfs

import (
	"context"
	"path/filepath"
	"time"

	"waypoint/internal/clock"
	"waypoint/internal/diskspace"
	"waypoint/internal/task"
)

// This file decides when an image gives room back to its host.

const (
	// shrinkInterval is about the time between two looks at an image's surplus.
	shrinkInterval = 5 * time.Second
	// shrinkDelay is how long a surplus must last.
	shrinkDelay = 45 * time.Second
	// regrownDelay replaces it for an image that has had to grow within this time after it shrank. It is longer than a
	// day, so that the room of a nightly job stays.
	regrownDelay = 25 * time.Hour
	// urgentDelay replaces regrownDelay while the host is short of room.
	urgentDelay = time.Hour
	// shrinkRetry is the time between two attempts with about the same files.
	shrinkRetry = 12 * time.Hour
	// notableChange is the change of the bytes in use that shows that much was written or deleted.
	notableChange = 256 * mib
)

// occupancy is the size of an image, and the bytes of data and metadata in it.
type occupancy struct {
	size, used  uint64
	hostIsShort bool
}

// hasSurplus reports whether the image is much larger than one that has just grown for the same files.
func (o occupancy) hasSurplus() bool {
	ideal := wantedSize(0, o.used)
	return o.size >= ideal+max(gib, ideal/4)
}

// shrinkTimer keeps an image from shrinking and growing by turns. It does no I/O, and reads no clock.
type shrinkTimer struct {
	last       occupancy
	neededAt   time.Time // when the image last had no surplus, or was filling fast
	shrunkAt   time.Time
	hasRegrown bool
	triedAt    time.Time
	triedWith  uint64 // the bytes in use at the last attempt
}

// observe takes a measurement, and reports whether the image should try to shrink now.
func (t *shrinkTimer) observe(o occupancy, now time.Time) bool {
	switch {
	case o.size < t.last.size:
		t.shrunkAt = now
		t.hasRegrown = false
	case o.size > t.last.size && now.Sub(t.shrunkAt) < regrownDelay:
		t.hasRegrown = true
	}
	if !o.hasSurplus() || o.size > t.last.size || o.used > t.last.used+notableChange {
		t.neededAt = now
		t.triedAt = time.Time{}
	}
	t.last = o
	isRepeated := now.Sub(t.triedAt) < shrinkRetry && o.used+notableChange > t.triedWith
	if isRepeated || now.Sub(t.neededAt) < t.delay() {
		return false
	}
	t.triedAt = now
	t.triedWith = o.used
	return true
}

func (t *shrinkTimer) delay() time.Duration {
	switch {
	case !t.hasRegrown:
		return shrinkDelay
	case t.last.hostIsShort:
		return urgentDelay
	}
	return regrownDelay
}

// keepShrinking shrinks the image when it has had a surplus for long enough.
func (s *Store) keepShrinking(ctx context.Context) error {
	var timer shrinkTimer
	for task.Sleep(ctx, shrinkInterval+UntilNextLook()) == nil {
		o, err := s.occupancy()
		if err != nil || !timer.observe(o, clock.Now()) {
			continue // Usage reports a store that cannot be measured.
		}
		if err := s.shrink(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("the volume storage cannot give room back to its disk", "error", err)
		}
	}
	return ctx.Err()
}

func (s *Store) occupancy() (occupancy, error) {
	inner, err := diskspace.Measure(s.cfg.Dir)
	if err != nil {
		return occupancy{}, err
	}
	host, err := diskspace.Measure(filepath.Dir(s.cfg.File))
	return occupancy{size: inner.Size, used: inner.Used, hostIsShort: host.Free < 2*host.Reserve()}, err
}
