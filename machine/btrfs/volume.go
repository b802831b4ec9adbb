package btrfs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/internal/clock"
	"waypoint/internal/sendstream"
)

const (
	liveFormat  = "live-%d"
	asideFormat = "aside-%d-%d"
)

// Volume is the part of a store that belongs to one volume. Its methods are safe for concurrent use, but calls that
// make or remove the same subvolume race.
//
// IDs and the names of snapshots are names of files that do not begin with a dot. Others are errs.Invalid. An error
// about a subvolume that is missing or exists already is fs.ErrNotExist or fs.ErrExist.
type Volume struct {
	store *Store
	id    string
}

// Aside is a subvolume that was once writable.
type Aside struct {
	Generation uint64
	Path       string
	Since      time.Time
}

// Dir returns the directory that has all of the volume.
func (v *Volume) Dir() string { return filepath.Join(v.store.cfg.volumes(), v.id) }

// LivePath returns the path of the writable subvolume.
func (v *Volume) LivePath(generation uint64) string {
	return filepath.Join(v.Dir(), fmt.Sprintf(liveFormat, generation))
}

// SnapshotPath returns the path of a snapshot.
func (v *Volume) SnapshotPath(name string) string { return filepath.Join(v.snapshots(), name) }

func (v *Volume) snapshots() string { return filepath.Join(v.Dir(), "snapshots") }

// check checks the volume's ID and the names of snapshots.
func (v *Volume) check(names ...string) error {
	for _, name := range append([]string{v.id}, names...) {
		if name == "" || len(name) > 255 || isUnfinished(name) || strings.ContainsAny(name, "/\x00") {
			return errs.New(errs.Invalid, "%.64q cannot be the name of a volume or a snapshot", name)
		}
	}
	return nil
}

// prepare makes the volume's directories.
func (v *Volume) prepare() error {
	if _, err := os.Lstat(v.snapshots()); err == nil {
		return nil
	}
	makeDir := func() error { return os.MkdirAll(v.Dir(), 0o700) }
	if err := v.store.withRoom(makeDir); err != nil {
		return err
	}
	if err := v.store.create(v.snapshots()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	v.store.askToCompress(v.snapshots())
	return nil
}

// askToCompress does on the operator's btrfs what the options of the mount do for an image, as far as it can. New
// files and subvolumes inherit the property.
func (s *Store) askToCompress(dir string) {
	if s.image != nil {
		return
	}
	if err := setAttribute(dir, sendstream.CompressionXattr, []byte("zstd")); err != nil {
		s.cfg.Logger.Warn("files will not be compressed", "dir", dir, "error", err)
	}
}

// Live returns the generation of the writable subvolume, or 0 if there is none.
func (v *Volume) Live() (generation uint64, err error) {
	defer v.store.watchdog.begin()()
	if err := v.check(); err != nil {
		return 0, err
	}
	names, err := finishedIn(v.Dir())
	for _, name := range names {
		if _, err := fmt.Sscanf(name, liveFormat, &generation); err == nil {
			return generation, nil
		}
	}
	return 0, err
}

// MakeLive makes the writable subvolume from the snapshot base, or an empty one if base is empty, and returns when it
// is durable. It keeps a subvolume that the generation has already. That of another generation is errs.Conflict.
func (v *Volume) MakeLive(generation uint64, base string) error {
	defer v.store.watchdog.begin()()
	if err := v.ApplyLog(); err != nil {
		return err
	}
	live, err := v.Live()
	switch {
	case err != nil:
		return err
	case generation == 0:
		return errs.New(errs.Invalid, "generations begin with 1")
	case live == generation:
		return v.store.commit()
	case live != 0:
		return errs.New(errs.Conflict, "the files of generation %d must be set aside first", live)
	case base == "":
		return v.makeEmpty(v.LivePath(generation))
	}
	if err := v.check(base); err != nil {
		return err
	}
	return v.store.snapshot(v.SnapshotPath(base), v.LivePath(generation), false)
}

// Fork makes the first writable subvolume of a volume from the LivePath or a SnapshotPath of another volume, and returns
// when it is durable. The two share their blocks, but either can be changed or removed without the other.
func Fork(origin string, v *Volume, generation uint64) error {
	defer v.store.watchdog.begin()()
	if err := cmp.Or(v.check(), checkNotNested(origin)); err != nil {
		return err
	}
	if err := v.prepare(); err != nil {
		return err
	}
	return v.store.snapshot(origin, v.LivePath(generation), false)
}

func (v *Volume) makeEmpty(final string) (err error) {
	if err := v.prepare(); err != nil {
		return err
	}
	path := filepath.Join(v.Dir(), unfinishedName())
	if err := v.store.create(path); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.store.remove(path)) }()
	// A volume of Docker begins with this mode, whatever the umask is.
	if err := os.Chmod(path, 0o755); err != nil {
		return err
	}
	v.store.askToCompress(path)
	if err := os.Rename(path, final); err != nil {
		return err
	}
	return v.store.commit()
}

func (s *Store) commit() error {
	defer s.watchdog.begin()()
	_, err := commit(s.top)
	return err
}

// Snapshot makes a read-only snapshot of the writable subvolume, and returns when it is durable. It has all that was
// written before the call, synced or not. Of later writes, it has what a power cut at one instant could leave.
func (v *Volume) Snapshot(generation uint64, name string) error {
	parts := []*Part{{Volume: v, Generation: generation, Name: name}}
	takeTogether(parts)
	return parts[0].Err
}

// snapshotAtOnce is like Snapshot, but does not wait for its phase.
func (v *Volume) snapshotAtOnce(generation uint64, name string) error {
	if err := v.check(name); err != nil {
		return err
	}
	live := v.LivePath(generation)
	if err := checkNotNested(live); err != nil {
		return err
	}
	return v.store.snapshotAtOnce(live, v.SnapshotPath(name), true)
}

// checkNotNested returns an error if a snapshot of a subvolume would lack files.
func checkNotNested(live string) error {
	nested, err := withDir(live, hasNested)
	if err != nil {
		return err
	}
	if nested {
		return errs.New(errs.Conflict,
			"an app has made a btrfs subvolume in the volume, whose files cannot be copied: "+
				`find it with "btrfs subvolume list -o %s", and replace it by a directory`, live)
	}
	return nil
}

// Snapshots returns the names of the snapshots, sorted. Each is complete and durable, but may be only in the log.
func (v *Volume) Snapshots() ([]string, error) {
	defer v.store.watchdog.begin()()
	if err := v.check(); err != nil {
		return nil, err
	}
	b := v.backlog()
	b.mu.Lock()
	defer b.mu.Unlock()
	names, err := finishedIn(v.snapshots())
	names = slices.DeleteFunc(names, func(name string) bool { return b.deleted[name] })
	names = append(names, b.loggedNames()...)
	slices.Sort(names)
	return slices.Compact(names), err
}

// Delete deletes snapshots, which may be missing. A snapshot that Send is using cannot be deleted. The space is freed
// later, and a power cut can bring a snapshot back.
func (v *Volume) Delete(names ...string) error {
	if err := v.check(names...); err != nil {
		return err
	}
	if v.backlog().deferDeletion(names) {
		return nil
	}
	var failures error
	for _, name := range names {
		failures = errors.Join(failures, v.deleteSnapshot(name))
	}
	return failures
}

func (v *Volume) deleteSnapshot(name string) error {
	defer v.store.watchdog.begin()()
	defer v.store.phases.enter(deletionPhase)()
	if err := v.store.remove(v.SnapshotPath(name)); err != nil {
		return err
	}
	if v.store.workingCopies.isBase(v.id, name) {
		v.replaceWorkingCopy(nil) // It would keep the snapshot's room.
	}
	return v.forgetIdentity(name)
}

// SetAside turns the writable subvolume into a read-only Aside. It does nothing if the generation has none.
func (v *Volume) SetAside(generation uint64) error {
	defer v.store.watchdog.begin()()
	live, err := v.Live()
	if err != nil || live != generation || live == 0 {
		return err
	}
	if err := v.store.flush(v.LivePath(generation)); err != nil {
		return err
	}
	// The name changes first, so that a power cut cannot leave a live subvolume that is read-only.
	path := filepath.Join(v.Dir(), fmt.Sprintf(asideFormat, generation, clock.Now().Unix()))
	rename := func() error { return os.Rename(v.LivePath(generation), path) }
	if err := v.store.withRoom(rename); err != nil {
		return err
	}
	if err := inDir(path, func(dir *os.File) error { return setReadOnly(dir, true) }); err != nil {
		return err
	}
	return v.store.commit()
}

// Asides returns what was set aside, by generation.
func (v *Volume) Asides() ([]Aside, error) {
	if err := v.check(); err != nil {
		return nil, err
	}
	names, err := finishedIn(v.Dir())
	var asides []Aside
	for _, name := range names {
		var generation uint64
		var since int64
		if _, err := fmt.Sscanf(name, asideFormat, &generation, &since); err == nil {
			asides = append(asides, Aside{generation, filepath.Join(v.Dir(), name), time.Unix(since, 0)})
		}
	}
	slices.SortStableFunc(asides, func(a, b Aside) int { return cmp.Compare(a.Generation, b.Generation) })
	return asides, err
}

// DeleteAside deletes what was set aside of a generation, if there is anything.
func (v *Volume) DeleteAside(generation uint64) error {
	asides, err := v.Asides()
	for _, aside := range asides {
		if aside.Generation == generation {
			err = errors.Join(err, v.store.remove(aside.Path))
		}
	}
	return err
}

// Remove removes all of the volume. If it is interrupted, the subvolumes that remain are whole.
func (v *Volume) Remove() error {
	if err := v.check(); err != nil {
		return err
	}
	b := v.backlog()
	b.applying.Lock()
	defer b.applying.Unlock()
	v.replaceWorkingCopy(nil)
	if err := v.store.remove(v.Dir()); err != nil {
		return err
	}
	if err := v.store.commit(); err != nil {
		return err
	}
	v.forgetEntries(b, v.store.log.Sequence())
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hasWatermark = false
	return nil
}
