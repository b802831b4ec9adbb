package btrfs

import (
	"errors"
	"io"
	"path/filepath"
	"sync"

	"waypoint/internal/sendstream"
)

// For each stream, "btrfs receive" takes three commits, and the snapshot of its result takes a fourth. A commit writes
// hundreds of kilobytes, however little has changed. So a copy keeps a writable subvolume with the files of its newest
// snapshot, applies small streams to that, and takes one snapshot of it.

// workingCopy is a writable subvolume with exactly the files of a snapshot. It counts as unfinished work, so it does not
// outlast its Store.
type workingCopy struct {
	path string
	// base is the name of the snapshot, and baseUUID tells it from another one with that name.
	base     string
	baseUUID uuid
}

// workingCopies has the working copies that are not in use, by the IDs of their volumes.
type workingCopies struct {
	mu   sync.Mutex
	byID map[string]*workingCopy
}

// swap gives a volume another working copy, and returns the one that it had. Either may be nil.
func (all *workingCopies) swap(id string, next *workingCopy) *workingCopy {
	all.mu.Lock()
	defer all.mu.Unlock()
	before := all.byID[id]
	delete(all.byID, id)
	if next != nil {
		all.byID[id] = next
	}
	return before
}

// isBase reports whether a volume has a working copy of a snapshot.
func (all *workingCopies) isBase(id, name string) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byID[id] != nil && all.byID[id].base == name
}

// applyToWorkingCopy makes the snapshot name from a parent and a chain of whole streams, and returns when it is durable.
func (v *Volume) applyToWorkingCopy(parent *namedSnapshot, name string, identity uuid, streams ...io.ReadSeeker) error {
	work, err := v.takeWorkingCopy(parent)
	if err != nil {
		return err
	}
	for _, stream := range streams {
		if err == nil {
			err = sendstream.Apply(work.path, stream, sendstream.Options{TempDir: v.Dir()})
		}
	}
	if err == nil {
		err = v.snapshotWorkingCopy(work, name, identity)
	}
	if err != nil {
		v.store.discard(work.path)
		return err
	}
	v.replaceWorkingCopy(work)
	return nil
}

// takeWorkingCopy returns a working copy of a snapshot, which no other call uses.
func (v *Volume) takeWorkingCopy(of *namedSnapshot) (*workingCopy, error) {
	work := v.store.workingCopies.swap(v.id, nil)
	if work != nil && work.baseUUID == of.uuid {
		return work, nil
	}
	if work != nil {
		v.store.discard(work.path)
	}
	work = &workingCopy{path: filepath.Join(v.Dir(), unfinishedName())}
	return work, v.store.snapshot(v.SnapshotPath(of.name), work.path, false)
}

func (v *Volume) snapshotWorkingCopy(work *workingCopy, name string, identity uuid) error {
	source, err := withDir(work.path, describe)
	if err != nil {
		return err
	}
	if err := v.noteIdentity(name, source.uuid, identity); err != nil {
		return err
	}
	if err := v.store.snapshot(work.path, v.SnapshotPath(name), true); err != nil {
		return errors.Join(err, v.forgetIdentity(name))
	}
	taken, err := withDir(v.SnapshotPath(name), describe)
	work.base = name
	work.baseUUID = taken.uuid
	return err
}

// replaceWorkingCopy removes the volume's working copy, if it has one. next may be nil.
func (v *Volume) replaceWorkingCopy(next *workingCopy) {
	if before := v.store.workingCopies.swap(v.id, next); before != nil {
		v.store.discard(before.path)
	}
}
