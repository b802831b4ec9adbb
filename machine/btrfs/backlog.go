package btrfs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"waypoint/internal/task"
	"waypoint/machine/btrfs/roundlog"
)

// This file turns what Append has logged into snapshots. Most logged snapshots are deleted within seconds, so they only
// pass through the working copy, and cost no commit.
//
// A volume's watermark is the sequence of the last entry that it no longer needs. The steps are durable in this order:
// the new snapshots, the watermark, and then the deletion of parents and the reuse of the log. So after a power cut, all
// entries above the watermark can be applied again.

const (
	defaultApplyInterval = 15 * time.Second
	// watermarkXattr belongs to the directory of the snapshots. Without it, the log has nothing for the volume, or only
	// for an earlier one with the same ID.
	watermarkXattr = "user.watermark"
)

// logDir is beside an image, because a flush of a file in btrfs also writes metadata, and would pass two file systems.
func (c Config) logDir() string {
	if c.File == "" {
		return filepath.Join(c.volumes(), ".waypoint-log")
	}
	return c.File + ".log"
}

// storeLog is the log of a store, with what each volume has in it.
type storeLog struct {
	*roundlog.Log
	store    *Store
	backlogs sync.Map // by the IDs of volumes

	appended chan struct{} // has a value after an append
	filled   chan struct{} // has a value if the log should be applied early
	fresh    atomic.Int64  // the bytes that were appended since the log was last applied
	warning  rate.Sometimes
}

// backlog is the work that a volume has put off.
type backlog struct {
	// applying is held while entries are applied or dropped. It is taken before mu.
	applying sync.Mutex

	mu      sync.Mutex
	entries []*roundlog.Entry
	// deleted has the snapshots that were deleted while there were entries, which may need them as parents. Of these,
	// unlogged has those that the next entry must name.
	deleted  map[string]bool
	unlogged []string
	// strayUpTo is the sequence of the last entry that must not be applied, such as that of an append that has failed.
	// It is 0 once the watermark has passed it.
	strayUpTo    uint64
	hasWatermark bool
	failure      error // of the last attempt to apply the entries
}

func (v *Volume) backlog() *backlog {
	b, exists := v.store.log.backlogs.Load(v.id)
	if !exists {
		b, _ = v.store.log.backlogs.LoadOrStore(v.id, &backlog{deleted: map[string]bool{}})
	}
	return b.(*backlog)
}

// openLog applies what a crash or a power cut has left in the log. A volume for which that fails keeps its entries.
func openLog(s *Store) error {
	ids, err := s.Volumes()
	if err != nil {
		return err
	}
	watermarks, isLive := map[string]uint64{}, map[string]bool{}
	for _, id := range ids {
		value, err := getAttribute(s.Volume(id).snapshots(), watermarkXattr)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if len(value) != 8 {
			continue
		}
		live, err := s.Volume(id).Live()
		if err != nil {
			return err
		}
		watermarks[id] = binary.LittleEndian.Uint64(value)
		isLive[id] = live != 0
	}
	log, entries, err := roundlog.Open(s.cfg.logDir())
	if err != nil {
		return err
	}
	s.log = &storeLog{
		Log: log, store: s,
		appended: make(chan struct{}, 1), filled: make(chan struct{}, 1), warning: rate.Sometimes{Interval: time.Minute},
	}
	for id, watermark := range watermarks {
		log.Advance(watermark)
		s.Volume(id).backlog().hasWatermark = true
	}
	for _, e := range entries {
		watermark, exists := watermarks[e.Volume]
		if !exists || e.Sequence <= watermark {
			log.Release(e)
			continue
		}
		b := s.Volume(e.Volume).backlog()
		// Only release 0.4, which ignores the log, begins to write to a volume that has entries. Those no longer count.
		if isLive[e.Volume] {
			b.strayUpTo = e.Sequence
			log.Release(e)
			continue
		}
		b.entries = append(b.entries, e)
		for _, name := range e.Deleted {
			b.deleted[name] = true
		}
	}
	_ = s.log.apply(allEntries) // Volume.Unapplied has the failures.
	return nil
}

// keepApplying applies the log some time after an append. It sleeps while the log is empty.
func (l *storeLog) keepApplying(ctx context.Context) error {
	for {
		if l.Held().Bytes == 0 {
			select {
			case <-l.appended:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		select {
		case <-time.After(cmp.Or(l.store.cfg.ApplyInterval, defaultApplyInterval)):
		case <-l.filled:
		case <-ctx.Done():
			return ctx.Err()
		}
		l.fresh.Store(0)
		_ = l.apply(olderEntries) // Volume.Unapplied has the failures.
	}
}

// apply applies the entries of all volumes at the same time, so that their snapshots share commits.
func (l *storeLog) apply(choose func(*backlog) int) (failures error) {
	var mu sync.Mutex
	var volumes task.WaitGroup
	for id := range l.backlogs.Range {
		volumes.Go(func() {
			err := l.store.Volume(id.(string)).applyLog(choose)
			mu.Lock()
			defer mu.Unlock()
			failures = errors.Join(failures, err)
		})
	}
	volumes.Wait()
	return failures
}

func allEntries(b *backlog) int { return len(b.entries) }

// olderEntries returns how many entries lead up to the first one after the last that is deleted. Those after it are
// likely to be deleted soon too.
func olderEntries(b *backlog) int {
	for i, e := range slices.Backward(b.entries) {
		if b.deleted[e.Name] {
			return min(i+2, len(b.entries))
		}
	}
	return len(b.entries)
}

// ApplyLog gives the files of all snapshots that Append has logged to their SnapshotPaths. The methods that need those
// files call it themselves. If it fails, the log keeps the snapshots, and the volume takes no others until another
// attempt or Replace succeeds.
func (v *Volume) ApplyLog() error {
	if err := v.check(); err != nil {
		return err
	}
	return v.applyLog(allEntries)
}

// Unapplied returns the snapshots that only the log has, and why, if the last attempt to apply them has failed.
func (v *Volume) Unapplied() (names []string, failure error) {
	b := v.backlog()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure == nil {
		return nil, nil
	}
	return b.loggedNames(), b.failure
}

// loggedNames returns the names of the entries that are not deleted. The caller holds mu.
func (b *backlog) loggedNames() (names []string) {
	for _, e := range b.entries {
		if !b.deleted[e.Name] {
			names = append(names, e.Name)
		}
	}
	return names
}

// applyLog applies as many of the first entries as choose returns. Append and Delete go on meanwhile.
func (v *Volume) applyLog(choose func(*backlog) int) error {
	defer v.store.watchdog.begin()()
	b := v.backlog()
	b.applying.Lock()
	defer b.applying.Unlock()
	b.mu.Lock()
	chosen := slices.Clone(b.entries[:choose(b)])
	parents := parentsOf(b.entries[len(chosen):])
	wanted := slices.DeleteFunc(slices.Clone(chosen), func(e *roundlog.Entry) bool { return b.deleted[e.Name] && !parents[e.Identity] })
	var watermark uint64
	if len(chosen) > 0 {
		watermark = chosen[len(chosen)-1].Sequence
	}
	if len(chosen) == len(b.entries) {
		watermark = max(watermark, b.strayUpTo)
	}
	b.mu.Unlock()
	if watermark == 0 {
		return nil
	}
	err := v.makeSnapshots(chosen, wanted)
	if err == nil {
		err = v.setWatermark(watermark)
	}
	if err != nil {
		return v.noteFailure(b, err)
	}
	v.forgetEntries(b, watermark)
	return nil
}

func parentsOf(entries []*roundlog.Entry) map[uuid]bool {
	parents := map[uuid]bool{}
	for _, e := range entries {
		parents[e.Parent] = true
	}
	return parents
}

func (v *Volume) noteFailure(b *backlog, cause error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure == nil {
		v.store.cfg.Logger.Error("cannot apply the log of a volume", "dir", v.Dir(), "error", cause)
	}
	b.failure = fmt.Errorf("apply the log: %w", cause)
	return b.failure
}

// makeSnapshots makes the snapshots of the wanted entries that have none yet, each from its nearest ancestor that has one.
func (v *Volume) makeSnapshots(entries, wanted []*roundlog.Entry) error {
	made, err := v.snapshotsByIdentity()
	if err != nil {
		return err
	}
	for _, target := range wanted {
		var streams []io.ReadSeeker
		ancestor := uuid(target.Identity)
		for _, e := range slices.Backward(entries) {
			if e.Identity == ancestor && made[ancestor] == nil {
				streams = append(streams, e.Stream())
				ancestor = e.Parent
			}
		}
		if made[ancestor] == nil {
			return fmt.Errorf("a parent of the snapshot %s is missing", target.Name)
		}
		if made[ancestor].name == target.Name {
			continue
		}
		slices.Reverse(streams)
		if err := v.applyToWorkingCopy(made[ancestor], target.Name, target.Identity, streams...); err != nil {
			return err
		}
		snapshot, err := v.describeSnapshot(target.Name)
		if err != nil {
			return err
		}
		made[target.Identity] = &snapshot
	}
	return nil
}

// setWatermark returns when the watermark is durable.
func (v *Volume) setWatermark(sequence uint64) error {
	set := func() error {
		return setAttribute(v.snapshots(), watermarkXattr, binary.LittleEndian.AppendUint64(nil, sequence))
	}
	if err := v.store.withRoom(set); err != nil {
		return err
	}
	return v.store.commit()
}

// forgetEntries releases the entries up to a durable watermark, and deletes the snapshots that only they have needed.
// The caller holds b.applying.
func (v *Volume) forgetEntries(b *backlog, watermark uint64) {
	b.mu.Lock()
	for len(b.entries) > 0 && b.entries[0].Sequence <= watermark {
		v.store.log.Release(b.entries[0])
		b.entries = b.entries[1:]
	}
	if b.strayUpTo <= watermark {
		b.strayUpTo = 0
	}
	b.failure = nil
	parents := parentsOf(b.entries)
	surplus := maps.Clone(b.deleted)
	for _, e := range b.entries {
		delete(surplus, e.Name)
	}
	b.mu.Unlock()

	// A snapshot that cannot be deleted now is listed again, as after a power cut.
	names, _ := finishedIn(v.snapshots())
	for _, name := range names {
		if !surplus[name] {
			continue
		}
		snapshot, err := v.describeSnapshot(name)
		if err == nil && parents[snapshot.identity()] {
			delete(surplus, name)
		} else if err := v.deleteSnapshot(name); err != nil {
			v.store.cfg.Logger.Warn("cannot delete a snapshot", "error", err)
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.deleted, func(name string, _ bool) bool { return surplus[name] })
	b.unlogged = slices.DeleteFunc(b.unlogged, func(name string) bool { return surplus[name] })
}

// dropEntries gives up all entries, and keeps a snapshot even if one with its name was deleted. The caller holds b.applying.
func (v *Volume) dropEntries(b *backlog, kept string) error {
	b.mu.Lock()
	hasWatermark := b.hasWatermark
	delete(b.deleted, kept)
	b.unlogged = nil
	b.mu.Unlock()
	if !hasWatermark {
		return nil
	}
	watermark := v.store.log.Sequence()
	if err := v.setWatermark(watermark); err != nil {
		return err
	}
	v.forgetEntries(b, watermark)
	return nil
}

// deferDeletion reports whether the log may still need some snapshots, and then only marks them as deleted.
func (b *backlog) deferDeletion(names []string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.entries) == 0 {
		return false
	}
	for _, name := range names {
		if !b.deleted[name] {
			b.deleted[name] = true
			b.unlogged = append(b.unlogged, name)
		}
	}
	return true
}
