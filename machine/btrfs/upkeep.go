package btrfs

import (
	"context"
	"time"

	"waypoint/internal/clock"
	"waypoint/internal/task"
)

const (
	// growInterval is short, because an app can write several hundred MB into the page cache in this time.
	growInterval = 200 * time.Millisecond
	// quietTime is how long a store must not have taken more room before it counts as idle.
	quietTime = 5 * time.Second
)

// UntilNextLook returns the time until the next whole second. No event tells of a write through mmap, so even an idle
// store needs a look now and then. To wake the process costs more than the look, so all who look do it at once.
func UntilNextLook() time.Duration {
	return time.Second - time.Duration(clock.Now().Nanosecond())
}

// Run grows the image ahead of need and shrinks it again, applies the log, has the kernel free deleted snapshots, and
// notices when the store hangs. It returns when ctx ends, and the store stays mounted.
func (s *Store) Run(ctx context.Context) error {
	if s.image == nil {
		return task.Run(ctx, s.cleaner.run, s.keepProbing, s.log.keepApplying)
	}
	return task.Run(ctx, s.keepGrowing, s.keepShrinking, s.cleaner.run, s.keepProbing, s.log.keepApplying)
}

// keepGrowing looks at the store's room often while something writes to it, and seldom otherwise.
func (s *Store) keepGrowing(ctx context.Context) error {
	hasWarned := false
	for {
		if err := s.growUntilQuiet(ctx); err != nil {
			return err
		}
		err := s.awaitWrite(ctx)
		if err != nil && ctx.Err() == nil && !hasWarned {
			hasWarned = true
			s.cfg.Logger.Warn("cannot wait for writes, so the idle store takes a little CPU time", "error", err)
		}
	}
}

func (s *Store) growUntilQuiet(ctx context.Context) error {
	assigned := assignedBytes(s.top)
	for quiet := time.Duration(0); quiet < quietTime; quiet += growInterval {
		s.grow()
		if err := task.Sleep(ctx, growInterval); err != nil {
			return err
		}
		now := assignedBytes(s.top)
		if now != assigned {
			assigned = now
			quiet = 0
		}
	}
	return nil
}

// awaitWrite returns when a program has written to the store, or the store has taken more room.
func (s *Store) awaitWrite(ctx context.Context) error {
	watch, err := watchWrites(s.top)
	if err != nil {
		return err
	}
	defer watch.Close()
	defer context.AfterFunc(ctx, func() { _ = watch.Close() })()
	assigned := assignedBytes(s.top)
	for assignedBytes(s.top) == assigned {
		s.grow()
		hasWritten, err := awaitEvent(watch, UntilNextLook())
		if hasWritten || err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) grow() {
	if s.image == nil {
		return
	}
	err := s.image.grow(s.top)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.growError == nil {
		s.cfg.Logger.Warn("the volume storage cannot grow", "error", err)
	}
	s.growError = err
}
