package btrfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Changed reports whether anything was written to the writable subvolume that the snapshot since lacks. It sees all
// writes that have returned, also those through mmap or O_DIRECT and those that nobody has synced. For an idle volume
// it writes nothing, and does not wait for other volumes.
//
// The answer is exact if since was taken from this subvolume or is its base. For other snapshots it is true.
func (v *Volume) Changed(generation uint64, since string) (bool, error) {
	defer v.store.watchdog.begin()()
	if err := v.check(since); err != nil {
		return false, err
	}
	older, err := withDir(v.SnapshotPath(since), describe)
	if err != nil {
		return false, err
	}
	path := v.LivePath(generation)
	hasChanged := func(dir *os.File) (bool, error) {
		live, err := describe(dir)
		return differs(live, older, v.store.openedIn), err
	}
	changed, err := withDir(path, hasChanged)
	if changed || err != nil {
		return changed, err
	}
	// Btrfs notes a write only when its data has reached the disk.
	if err := v.store.flush(path); err != nil {
		return false, err
	}
	return withDir(path, hasChanged)
}

// differs reports whether the kernel has noted a change of live that older lacks. openedIn is the last transaction
// before the store was opened.
func differs(live, older subvolume, openedIn uint64) bool {
	// A snapshot is the last thing that happens in its transaction.
	var equalIn uint64
	switch {
	case older.source == live.uuid:
		equalIn = older.createdIn
	case live.source == older.uuid:
		equalIn = live.createdIn
	default:
		return true
	}
	// After a power cut, the mount replays synced writes from a log, and that does not set changedIn.
	mayHaveReplayed := equalIn <= openedIn && live.writtenIn > equalIn
	return live.changedIn > equalIn || mayHaveReplayed
}

// flush writes what a subvolume has in the page cache, and waits until btrfs has noted it.
func (s *Store) flush(path string) error {
	if s.flushesOne {
		return s.flushSubvolume(path)
	}
	return syncAll(s.top)
}

// flushSubvolume flushes one subvolume, without a commit. The kernel has no call for that, but a request for a
// snapshot does it before it finds that the snapshot's name is taken.
func (s *Store) flushSubvolume(path string) error {
	err := s.snapshotAtOnce(path, path, true)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// canFlushOne tries whether flushSubvolume works, because no kernel promises that.
func (s *Store) canFlushOne() bool {
	var failure error
	// A trial shows nothing if another program syncs the file system in its middle.
	for range 3 {
		path := filepath.Join(s.cfg.volumes(), unfinishedName())
		works, err := s.tryFlush(path)
		failure = errors.Join(err, s.remove(path))
		if works {
			return true
		}
	}
	s.cfg.Logger.Warn("a busy volume will slow down the others, since they are synced together", "error", failure)
	return false
}

// tryFlush writes to a new subvolume, and reports whether flushSubvolume is what makes btrfs note that.
func (s *Store) tryFlush(path string) (bool, error) {
	if err := s.create(path); err != nil {
		return false, err
	}
	file, err := os.Create(filepath.Join(path, "file"))
	if err != nil {
		return false, err
	}
	defer file.Close()
	committed, err := commit(file)
	if err != nil {
		return false, err
	}
	if _, err := file.Write(make([]byte, 4096)); err != nil {
		return false, err
	}
	before, err := describe(file)
	if err != nil {
		return false, err
	}
	if err := s.flushSubvolume(path); err != nil {
		return false, err
	}
	after, err := describe(file)
	return err == nil && before.changedIn <= committed && after.changedIn > committed, err
}
