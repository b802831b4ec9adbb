package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/fileowner"
)

// ReplaceAdvice tells an operator how to go on without the data of a node. It advises keeping the data
// if that may be the only copy.
const ReplaceAdvice = "if the other servers have a quorum, remove this node (waypoint operator raft remove-peer) " +
	"and join again with an empty data directory; " +
	"otherwise keep this directory, and recover another node or restore a snapshot archive into another directory"

// Damaged returns the error about a file that cannot be used. It calls the file damaged only if
// the cause is not one that Unreadable knows.
func (d *Dir) Damaged(name string, err error) error {
	if other := Unreadable(d.file(name), err); other != nil {
		return other
	}
	return errs.New(errs.Internal, "%s is missing or damaged: %w; nothing was changed: restore the file; or, %s",
		d.file(name), err, ReplaceAdvice)
}

// Unreadable explains an error about a file or a folder in a data directory if the cause is not the data,
// but a permission or a resource that the process lacks. Otherwise it returns nil.
func Unreadable(path string, err error) error {
	dir := filepath.Dir(path)
	// Some libraries skip a file that they cannot open, and then report that it is missing.
	if denied := firstDenied(path); denied != nil {
		return permissionError(dir, denied)
	}
	if errors.Is(err, fs.ErrPermission) {
		return permissionError(dir, err)
	}
	for _, lack := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EROFS} {
		if errors.Is(err, lack) {
			return errs.New(errs.Unavailable,
				"%s cannot be opened: %w; nothing is lost: remove the cause and start again", path, err)
		}
	}
	return nil
}

// firstDenied returns the error about the first file at or below a path that this process may
// not read, or nil.
func firstDenied(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = tryOpen(path)
		}
		if errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	})
}

func tryOpen(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// permissionError says how to get access to the files of a data directory.
func permissionError(dir string, err error) error {
	remedy := "run this command with sudo"
	if info, statErr := os.Stat(dir); statErr == nil && fileowner.Of(info) == os.Geteuid() {
		remedy = fmt.Sprintf("give the files back to the owner of the directory, and start again: sudo chown -R %s: %s",
			fileowner.Name(os.Geteuid()), dir)
	}
	return errs.New(errs.PermissionDenied, "%w; nothing is lost: %s", err, remedy)
}
