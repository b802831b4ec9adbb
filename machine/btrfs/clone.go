package btrfs

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
)

const clonePrefix = "clone-"

// Clone is a writable subvolume beside the live one, in which another state of the volume is built. It outlasts its Store.
type Clone struct {
	Volume *Volume
	ID     string
}

// Clones returns the clones that a volume has.
func Clones(v *Volume) (clones []Clone, _ error) {
	if err := v.check(); err != nil {
		return nil, err
	}
	names, err := finishedIn(v.Dir())
	for _, name := range names {
		if id, isClone := strings.CutPrefix(name, clonePrefix); isClone {
			clones = append(clones, Clone{v, id})
		}
	}
	return clones, err
}

// Path returns the path of the subvolume.
func (c Clone) Path() string { return filepath.Join(c.Volume.Dir(), clonePrefix+c.ID) }

// Make makes the clone from the snapshot origin, or an empty one if origin is empty. It keeps a clone that exists.
func (c Clone) Make(origin string) error {
	v := c.Volume
	defer v.store.watchdog.begin()()
	if err := v.check(c.ID); err != nil {
		return err
	}
	if _, err := os.Lstat(c.Path()); err == nil {
		return nil
	}
	if origin == "" {
		return v.makeEmpty(c.Path())
	}
	if err := v.check(origin); err != nil {
		return err
	}
	return v.store.snapshot(v.SnapshotPath(origin), c.Path(), false)
}

// Seal makes a snapshot of the volume from the clone, and returns when it is durable.
func (c Clone) Seal(name string) error {
	v := c.Volume
	defer v.store.watchdog.begin()()
	if err := cmp.Or(v.check(c.ID, name), checkNotNested(c.Path())); err != nil {
		return err
	}
	// After this commit, no new file of the apps can be the twin of one in the clone.
	if err := v.store.commit(); err != nil {
		return err
	}
	if err := noteTwins(c); err != nil {
		return err
	}
	return v.store.snapshot(c.Path(), v.SnapshotPath(name), true)
}

// Remove deletes the clone, which may be missing.
func (c Clone) Remove() error {
	if err := c.Volume.check(c.ID); err != nil {
		return err
	}
	return c.Volume.store.remove(c.Path())
}
