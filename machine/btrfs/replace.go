package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
)

// Replace is like Receive for a stream without a parent, but the new snapshot takes the place of all others, also of
// one with its name and of those in the log. It shares no blocks with them, and so none of their damage. Nothing is deleted until the new
// snapshot is whole and durable.
func (v *Volume) Replace(ctx context.Context, name string, r io.Reader) (err error) {
	defer v.store.watchdog.begin()()
	if err := v.check(name); err != nil {
		return err
	}
	if err := v.prepare(); err != nil {
		return err
	}
	in := newReception(v, unfinishedName())
	fresh := v.SnapshotPath(in.name)
	defer func() { err = errors.Join(err, v.deleteSnapshot(in.name), v.store.commit()) }()
	if err := in.run(ctx, r); err != nil {
		return fmt.Errorf("receive the snapshot %s: %w", name, err)
	}
	if in.parent != nil {
		return errDamaged("it must have all files")
	}
	b := v.backlog()
	b.applying.Lock()
	defer b.applying.Unlock()
	err = v.store.withRoom(func() error {
		err := exchange(fresh, v.SnapshotPath(name))
		if errors.Is(err, fs.ErrNotExist) {
			return os.Rename(fresh, v.SnapshotPath(name))
		}
		return err
	})
	if err != nil {
		return err
	}
	v.replaceWorkingCopy(nil)
	if err := v.forgetIdentity(name); err != nil {
		return err
	}
	if err := v.dropEntries(b, name); err != nil {
		return err
	}
	// Btrfs commits changes in their order, so no power cut can keep the deletions without the new name.
	names, err := v.Snapshots()
	if err != nil {
		return err
	}
	return v.Delete(slices.DeleteFunc(names, func(other string) bool { return other == name })...)
}
