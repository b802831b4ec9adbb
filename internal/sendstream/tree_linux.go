package sendstream

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// tree is the descriptor of a directory. Unlike an os.Root it follows no symbolic link at all, and allows every system
// call on its entries.
type tree int

const dirFlags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC

func openTree(dir string) (tree, error) {
	fd, err := unix.Open(dir, dirFlags, 0)
	if err != nil {
		return 0, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	return tree(fd), nil
}

func (t tree) close() error { return os.NewSyscallError("close", unix.Close(int(t))) }

// entry is a name in an open directory. The name need not exist.
type entry struct {
	dir  int
	name string
}

// at calls use with the entry of a path that a Checker has accepted. The empty path is the tree itself.
func (t tree) at(path string, use func(entry) error) error {
	if path == "" {
		return use(entry{int(t), "."})
	}
	names := strings.Split(path, "/")
	dir := t
	release := func() {
		if dir != t {
			_ = dir.close() // Nothing was written through it.
		}
	}
	defer release()
	for _, name := range names[:len(names)-1] {
		next, err := unix.Openat(int(dir), name, dirFlags|unix.O_NOFOLLOW, 0)
		if err != nil {
			return &fs.PathError{Op: "open the directory", Path: name, Err: err}
		}
		release()
		dir = tree(next)
	}
	return use(entry{int(dir), names[len(names)-1]})
}

// open opens a regular file. To open a device or a FIFO could already have an effect.
func (t tree) open(path string, flags int) (file *os.File, err error) {
	err = t.at(path, func(e entry) error {
		kind, err := e.kind()
		if err != nil {
			return err
		}
		if kind != unix.S_IFREG {
			return errors.New("not a regular file")
		}
		fd, err := unix.Openat(e.dir, e.name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			file = os.NewFile(uintptr(fd), path)
		}
		return err
	})
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return file, nil
}

// path names the entry for the calls that take no descriptor of a directory.
func (e entry) path() string { return "/proc/self/fd/" + strconv.Itoa(e.dir) + "/" + e.name }

func (e entry) kind() (uint32, error) {
	var stat unix.Stat_t
	err := unix.Fstatat(e.dir, e.name, &stat, unix.AT_SYMLINK_NOFOLLOW)
	return stat.Mode & unix.S_IFMT, err
}

func (e entry) make(kind uint32, device int) error {
	return os.NewSyscallError("mknod", unix.Mknodat(e.dir, e.name, kind|0o600, device))
}

// chmod does nothing to a symbolic link, which has no mode of its own.
func (e entry) chmod(mode uint32) error {
	kind, err := e.kind()
	if err != nil || kind == unix.S_IFLNK {
		return err
	}
	return unix.Fchmodat(e.dir, e.name, mode, 0)
}
