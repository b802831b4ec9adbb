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
	// cleanInterval is how long deleted snapshots wait at most until the kernel is asked to free them.
	cleanInterval = 2 * time.Second
	// cleansAfterDelete is more than one, since what the cleaner has freed can be used only after the next commit.
	cleansAfterDelete = 10
)

// UntilNextLook returns the time until the next whole second. No event tells of a write through mmap, so even an idle
// store needs a look now and then. To wake the process costs more than the look, so all who look do it at once.
func UntilNextLook() time.Duration {
	return time.Second - time.Duration(clock.Now().Nanosecond())
}

// Run grows the image ahead of need and shrinks it again, has the kernel free deleted snapshots, and notices when the
// store hangs. It returns when ctx ends, and the store stays mounted.
func (s *Store) Run(ctx context.Context) error {
	if s.image == nil {
		return task.Run(ctx, s.keepCleaning, s.keepProbing)
	}
	return task.Run(ctx, s.keepGrowing, s.keepShrinking, s.keepCleaning, s.keepProbing)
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
		s.cfg.Logger.Warn("the store cannot grow", "error", err)
	}
	s.growError = err
}

// keepCleaning wakes the kernel's cleaner after a deletion. By itself that runs twice a minute, and the hundreds of
// deleted snapshots that gather in this time slow down all rounds.
func (s *Store) keepCleaning(ctx context.Context) error {
	for {
		select {
		case <-s.deleted:
		case <-ctx.Done():
			return ctx.Err()
		}
		// A deletion in this time stays in the channel, and is followed by as many cleans again.
		for range cleansAfterDelete {
			if err := task.Sleep(ctx, cleanInterval); err != nil {
				return err
			}
			if err := wakeCleaner(s.top); err != nil {
				s.cfg.Logger.Warn("cannot free deleted snapshots", "error", err)
			}
		}
	}
}

// AwaitCleaner returns when Usage no longer counts the snapshots that were deleted before the call.
func (s *Store) AwaitCleaner(ctx context.Context) error {
	s.noteDeletion()
	if err := wakeCleaner(s.top); err != nil {
		return err
	}
	if err := s.runProgram(ctx, "subvolume", "sync", s.cfg.Dir); err != nil {
		return err
	}
	return s.commit()
}

// noteDeletion does not block.
func (s *Store) noteDeletion() {
	task.Wake(s.deleted)
}
