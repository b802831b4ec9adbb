package btrfs

import (
	"context"
	"sync/atomic"
	"time"

	"waypoint/internal/task"
)

// The kernel's cleaner frees deleted snapshots. By itself it runs twice a minute. Until then the snapshots stay in the
// store's metadata, and make each commit larger and slower. But to wake the cleaner also commits all changes. So it is
// woken just after a snapshot, whose commit has left none, and by the clock only when the rounds have ended.

const (
	// A snapshot wakes the cleaner if maxUncleaned deletions wait for it, or if it was last woken cleanInterval ago.
	maxUncleaned  = 8
	cleanInterval = 2 * time.Second
	// cleanPause limits the share of the commits that a store with many busy volumes spends on the cleaner.
	cleanPause = 100 * time.Millisecond
	// debounceTime is longer than the pause between two rounds that nobody waits for.
	debounceTime = 3 * time.Second
	// cleansAfterDelete is more than one, since what the cleaner has freed can be used only after the next commit.
	cleansAfterDelete = 10
)

// cleaner wakes the kernel's cleaner for a store. The methods that note an event do not block.
type cleaner struct {
	store     *Store
	uncleaned atomic.Int64  // the deletions since the kernel's cleaner was last woken
	deleted   chan struct{} // has a value after a deletion
	committed chan struct{} // has no buffer, since the moment after a commit soon passes
}

func newCleaner(store *Store) *cleaner {
	return &cleaner{store: store, deleted: make(chan struct{}, 1), committed: make(chan struct{})}
}

func (c *cleaner) noteDeletion() {
	c.uncleaned.Add(1)
	task.Wake(c.deleted)
}

func (c *cleaner) noteCommit() { task.Wake(c.committed) }

// run wakes the kernel's cleaner after deletions, until ctx ends.
func (c *cleaner) run(ctx context.Context) error {
	var wokenAt time.Time
	wake := func() {
		c.uncleaned.Store(0)
		if err := wakeCleaner(c.store.top); err != nil {
			c.store.cfg.Logger.Warn("cannot free deleted snapshots", "error", err)
		}
		wokenAt = time.Now()
	}
	var debounce <-chan time.Time
	var cleansLeft int
	for {
		select {
		case <-c.deleted:
			cleansLeft = cleansAfterDelete
			debounce = time.After(debounceTime)
		case <-c.committed:
			if isCleanDue(c.uncleaned.Load(), time.Since(wokenAt)) {
				wake()
			}
		case <-debounce:
			wake()
			cleansLeft--
			if cleansLeft > 0 {
				debounce = time.After(cleanInterval)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func isCleanDue(uncleaned int64, sinceLast time.Duration) bool {
	if uncleaned >= maxUncleaned {
		return sinceLast >= cleanPause
	}
	return uncleaned > 0 && sinceLast >= cleanInterval
}

// AwaitCleaner returns when Usage no longer counts the snapshots that were deleted before the call.
func (s *Store) AwaitCleaner(ctx context.Context) error {
	s.cleaner.noteDeletion()
	if err := wakeCleaner(s.top); err != nil {
		return err
	}
	if err := s.runProgram(ctx, "subvolume", "sync", s.cfg.Dir); err != nil {
		return err
	}
	return s.commit()
}
