// Package copytree copies the files of a volume, as "cp --archive --sparse=always" of GNU does. Restic's image has
// only the cp of BusyBox, which fills the holes of sparse files and drops extended attributes. The package must not
// know Docker.
package copytree

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Copy copies all that is in the directory from into the directory to, which must exist and be empty. It keeps
// owners, modes, times, hard links and extended attributes, also those of the directory itself. Blocks of zeros
// become holes. Nothing may change the source meanwhile.
func Copy(from, to string) error { return copyTree(from, to, false) }

func copyTree(from, to string, clones bool) error {
	var stat unix.Stat_t
	if err := unix.Stat(from, &stat); err != nil {
		return &fs.PathError{Op: "stat", Path: from, Err: err}
	}
	c := copier{copies: map[inode]string{}, buffer: make([]byte, bufferSize), clones: clones}
	if err := c.copyEntries(from, to); err != nil {
		return err
	}
	return copyAttributes(from, to, &stat)
}

// CopyMetadata gives a directory the owner, the mode, the times and the extended attributes of another one.
func CopyMetadata(from, to string) error {
	var stat unix.Stat_t
	if err := unix.Stat(from, &stat); err != nil {
		return &fs.PathError{Op: "stat", Path: from, Err: err}
	}
	return copyAttributes(from, to, &stat)
}

type inode struct{ device, number uint64 }

type copier struct {
	copies map[inode]string // the first copy of each file that has several names
	buffer []byte
	clones bool // see Clone
}

// copyEntries reads a directory through its descriptor, because an app may replace it with a link at any time.
func (c *copier) copyEntries(from, to string) error {
	dir, err := os.OpenFile(from, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	entries, err := dir.ReadDir(0)
	if err != nil {
		return err
	}
	held := descriptorPath(dir)
	if _, err := os.Stat(held); err != nil {
		return err // Without /proc, all files would seem to be deleted.
	}
	for _, entry := range entries {
		target := filepath.Join(to, entry.Name())
		err := c.copyEntry(filepath.Join(held, entry.Name()), target)
		if c.clones && errors.Is(err, fs.ErrNotExist) {
			err = os.RemoveAll(target) // An app has deleted the source before any of its content was read.
		}
		var failed *fs.PathError
		if errors.As(err, &failed) {
			failed.Path = strings.Replace(failed.Path, held, from, 1) // Users know the file by this path.
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) copyEntry(from, to string) error {
	var stat unix.Stat_t
	if err := unix.Lstat(from, &stat); err != nil {
		return &fs.PathError{Op: "stat", Path: from, Err: err}
	}
	id := inode{uint64(stat.Dev), stat.Ino}
	hasOtherNames := stat.Mode&unix.S_IFMT != unix.S_IFDIR && stat.Nlink > 1
	if first, found := c.copies[id]; found && hasOtherNames {
		return pathError("link", to, unix.Linkat(unix.AT_FDCWD, first, unix.AT_FDCWD, to, 0))
	}
	if err := c.create(from, to, &stat); err != nil {
		return err
	}
	if hasOtherNames {
		c.copies[id] = to
	}
	return copyAttributes(from, to, &stat)
}

// create makes a file of the same type with the same content.
func (c *copier) create(from, to string, stat *unix.Stat_t) error {
	switch stat.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		return c.copyContent(from, to)
	case unix.S_IFDIR:
		if err := os.Mkdir(to, 0o700); err != nil {
			return err
		}
		return c.copyEntries(from, to)
	case unix.S_IFLNK:
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(target, to)
	default:
		return pathError("mknod", to, unix.Mknod(to, uint32(stat.Mode), int(stat.Rdev)))
	}
}

// copyAttributes sets the owner first, because that clears the setuid bit and capabilities.
func copyAttributes(from, to string, stat *unix.Stat_t) error {
	if err := os.Lchown(to, int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFLNK {
		if err := clearExtendedAttributes(to); err != nil {
			return pathError("remove the extended attributes of", to, err)
		}
		if err := copyExtendedAttributes(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return pathError("copy the extended attributes of", from, err)
		}
		if err := unix.Chmod(to, uint32(stat.Mode&^unix.S_IFMT)); err != nil {
			return pathError("chmod", to, err)
		}
	}
	times := []unix.Timespec{stat.Atim, stat.Mtim}
	return pathError("set the times of", to, unix.UtimesNanoAt(unix.AT_FDCWD, to, times, unix.AT_SYMLINK_NOFOLLOW))
}

// attributeLimit is Linux's limit for the list of the names of extended attributes, and for each value.
const attributeLimit = 64 << 10

func attributeNames(path string) ([]string, error) {
	size, err := unix.Llistxattr(path, nil)
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil || size == 0 {
		return nil, err
	}
	buffer := make([]byte, attributeLimit)
	size, err = unix.Llistxattr(path, buffer)
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(string(buffer[:size]), func(r rune) bool { return r == 0 }), nil
}

// clearExtendedAttributes removes what the top directory has from its earlier use, and the ACLs that files inherit there.
func clearExtendedAttributes(path string) error {
	names, err := attributeNames(path)
	for _, name := range names {
		if strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl_") {
			err = errors.Join(err, unix.Lremovexattr(path, name))
		}
	}
	return err
}

// copyExtendedAttributes leaves out attributes that the target's file system does not support or that a container
// may not set. It also leaves out the label of SELinux, which belongs to the volume.
func copyExtendedAttributes(from, to string) error {
	names, err := attributeNames(from)
	if err != nil || len(names) == 0 {
		return err
	}
	buffer := make([]byte, attributeLimit)
	for _, name := range names {
		if name == "security.selinux" {
			continue
		}
		length, err := unix.Lgetxattr(from, name, buffer)
		if err == nil {
			err = unix.Setxattr(to, name, buffer[:length], 0)
		}
		if err != nil && !errors.Is(err, unix.ENOTSUP) && !errors.Is(err, unix.EPERM) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// pathError adds the operation and the path to the error of a system call, if there is one.
func pathError(operation, path string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: operation, Path: path, Err: err}
}
