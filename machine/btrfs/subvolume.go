package btrfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// maxDepth is the deepest that a directory can be whose path fits into a stream.
const maxDepth = 2048

type uuid [16]byte

// subvolume is what the kernel knows of a subvolume.
type subvolume struct {
	id       uint64
	uuid     uuid
	source   uuid // of the subvolume of which it is a snapshot
	original uuid // of the snapshot of which it is a received copy

	// These are the numbers of transactions. A change of any file sets changedIn at once. writtenIn is set by a
	// commit, also by that of a snapshot.
	createdIn, changedIn, writtenIn uint64
}

// inode has what fs.FileInfo does not tell on every system.
type inode struct {
	number      uint64
	allocated   uint64 // bytes, before compression
	permissions uint32 // as for chmod
	hasLinks    bool
	isSubvolume bool
}

// withDir calls ask with the open directory.
func withDir[T any](path string, ask func(*os.File) (T, error)) (T, error) {
	dir, err := os.Open(path)
	if err != nil {
		var none T
		return none, err
	}
	defer dir.Close()
	return ask(dir)
}

// inDir calls change with the open directory.
func inDir(path string, change func(*os.File) error) error {
	_, err := withDir(path, func(dir *os.File) (any, error) { return nil, change(dir) })
	return err
}

// create makes an empty subvolume.
func (s *Store) create(path string) error {
	return inDir(filepath.Dir(path), func(dir *os.File) error {
		return s.withRoom(func() error { return createSubvolume(dir, filepath.Base(path)) })
	})
}

// snapshot makes a snapshot, which has all that was written before and is durable.
func (s *Store) snapshot(from, to string, readOnly bool) error {
	defer s.phases.enter(snapshotPhase)()
	defer s.cleaner.noteCommit()
	return s.snapshotAtOnce(from, to, readOnly)
}

// snapshotAtOnce is like snapshot, but does not wait for its phase.
func (s *Store) snapshotAtOnce(from, to string, readOnly bool) error {
	return inDir(from, func(source *os.File) error {
		return inDir(filepath.Dir(to), func(dir *os.File) error {
			return s.withRoom(func() error { return createSnapshot(source, dir, filepath.Base(to), readOnly) })
		})
	})
}

// remove removes a subvolume or a directory with all that is in it. It may be missing.
func (s *Store) remove(path string) error {
	defer s.watchdog.begin()()
	defer s.cleaner.noteDeletion()
	return removeTree(path)
}

// discard removes unfinished work.
func (s *Store) discard(path string) {
	if err := s.remove(path); err != nil {
		s.cfg.Logger.Warn("unfinished work stays until the next start", "error", err)
	}
}

func removeTree(path string) error {
	parent, err := os.OpenRoot(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer parent.Close()
	name := filepath.Base(path)
	info, err := parent.Lstat(name)
	if err == nil {
		err = destroyAll(parent, info, 0)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return parent.RemoveAll(name)
}

// destroyAll deletes the subvolumes at and below an entry of a directory.
func destroyAll(parent *os.Root, entry fs.FileInfo, depth int) error {
	if !entry.IsDir() {
		return nil
	}
	destroyNested := func() error {
		return eachEntry(parent, entry.Name(), depth, func(dir *os.Root, child fs.FileInfo) error {
			return destroyAll(dir, child, depth+1)
		})
	}
	if !inodeOf(entry).isSubvolume {
		return destroyNested()
	}
	destroy := func(dir *os.File) error { return destroySubvolume(dir, entry.Name()) }
	err := inRoot(parent, ".", destroy)
	if !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	makeWritable := func(dir *os.File) error { return setReadOnly(dir, false) }
	if err := inRoot(parent, entry.Name()+"/.", makeWritable); err != nil {
		return err
	}
	if err := destroyNested(); err != nil {
		return err
	}
	return inRoot(parent, ".", destroy)
}

// inRoot calls use with an open file or directory whose name an app has chosen.
func inRoot(root *os.Root, name string, use func(*os.File) error) error {
	file, err := root.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	return use(file)
}

// eachEntry visits the entries of a directory, without following symbolic links. It skips those that vanish.
func eachEntry(parent *os.Root, name string, depth int, visit func(*os.Root, fs.FileInfo) error) error {
	if depth > maxDepth {
		return fmt.Errorf("directories are nested more than %d deep", maxDepth)
	}
	root, err := parent.OpenRoot(name)
	if err != nil {
		return err
	}
	defer root.Close()
	return inRoot(root, ".", func(dir *os.File) error {
		for {
			names, err := dir.Readdirnames(256)
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			for _, name := range names {
				info, err := root.Lstat(name)
				if err == nil {
					err = visit(root, info)
				}
				if err != nil && !errors.Is(err, fs.ErrNotExist) {
					return err
				}
			}
		}
	})
}

// Size adds up the regular files in a directory, without their holes and before compression. It visits each file, and
// one with several names counts once. Apps may write meanwhile. With an error, it returns what it has counted so far.
func Size(ctx context.Context, path string) (uint64, error) {
	top, err := os.OpenRoot(path)
	if err != nil {
		return 0, err
	}
	defer top.Close()
	var size uint64
	counted := map[uint64]bool{}
	var add func(parent *os.Root, name string, depth int) error
	add = func(parent *os.Root, name string, depth int) error {
		return eachEntry(parent, name, depth, func(dir *os.Root, entry fs.FileInfo) error {
			if entry.IsDir() {
				return add(dir, entry.Name(), depth+1)
			}
			file := inodeOf(entry)
			if entry.Mode().IsRegular() && !counted[file.number] {
				size += min(uint64(entry.Size()), file.allocated)
			}
			if file.hasLinks {
				counted[file.number] = true
			}
			return ctx.Err()
		})
	}
	err = add(top, ".", 0)
	return size, err
}
