package files

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	dirMode   = 0o755 // the mode of a directory that is created for a file
	maxLinks  = 40    // the limit of symbolic links on the way to a directory, as in Linux
	openFlags = unix.O_NOFOLLOW | unix.O_CLOEXEC
)

// errLink says why a symbolic link was not followed.
var errLink = errors.New(
	"root does not follow this symbolic link, because other users can change it: use a path without it")

// dir is an open directory. Files are reached through it, because others may put
// something else at its path at any time.
type dir struct {
	fd      int
	path    string
	guarded bool // only root can replace what root has put into it
	private bool // only root can put anything into it
}

// openDir opens a directory. As root, it follows symbolic links only where nobody
// else can have made them: an application that runs as another user could
// otherwise have files written and removed wherever it wants.
func openDir(path string) (*dir, error) {
	if !filepath.IsAbs(path) {
		return nil, errors.New("the path is not absolute")
	}
	if os.Geteuid() == 0 {
		return walk(path, maxLinks)
	}
	fd, err := openat(unix.AT_FDCWD, path, openPath|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return &dir{fd: fd, path: path}, nil
}

// walk opens a directory one name at a time. It follows at most so many links.
func walk(path string, links int) (*dir, error) {
	current := &dir{fd: unix.AT_FDCWD, path: "/", guarded: true, private: true}
	name, rest := "/", path[1:]
	for {
		next, link, err := current.enter(name)
		current.close()
		switch {
		case err != nil:
			return nil, &fs.PathError{Op: "open", Path: filepath.Join(current.path, name), Err: err}
		case link != "" && links == 0:
			return nil, &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
		case filepath.IsAbs(link):
			return walk(filepath.Join(link, rest), links-1)
		case link != "":
			return walk(filepath.Join(current.path, link, rest), links-1)
		case rest == "":
			return next, nil
		}
		current = next
		name, rest, _ = strings.Cut(rest, "/")
	}
}

// enter opens a directory in this one, or returns where a symbolic link leads.
func (d *dir) enter(name string) (next *dir, link string, err error) {
	fd, err := openat(d.fd, name, openPath|unix.O_DIRECTORY|openFlags, 0)
	if err != nil {
		target := make([]byte, unix.PathMax)
		n, linkErr := unix.Readlinkat(d.fd, name, target)
		switch {
		case linkErr != nil:
			return nil, "", err
		case !d.private:
			return nil, "", errLink
		}
		return nil, string(target[:n]), nil
	}
	next = &dir{fd: fd, path: filepath.Join(d.path, name)}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		next.close()
		return nil, "", err
	}
	if stat.Uid == 0 && d.guarded {
		next.private = stat.Mode&0o022 == 0
		next.guarded = next.private || stat.Mode&unix.S_ISVTX != 0
	}
	return next, "", nil
}

// close closes the directory. For AT_FDCWD, which is not open, it does nothing.
func (d *dir) close() { _ = unix.Close(d.fd) }

// mkdir creates a directory. Its permissions do not depend on the umask.
func (d *dir) mkdir(name string) error {
	if err := unix.Mkdirat(d.fd, name, dirMode); err != nil {
		return &fs.PathError{Op: "create directory", Path: filepath.Join(d.path, name), Err: err}
	}
	created, err := d.open(name, unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer created.Close()
	if _, err := created.Readdirnames(1); err != io.EOF {
		return nil // somebody has put another directory in its place, which must keep its permissions
	}
	return created.Chmod(dirMode)
}

// open opens a file, but follows no symbolic link.
func (d *dir) open(name string, flags int, mode uint32) (*os.File, error) {
	path := filepath.Join(d.path, name)
	fd, err := openat(d.fd, name, flags|openFlags, mode)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// replace replaces a file atomically. Its owner cannot be set without root, or in a user namespace that does not
// know the user. The file is then written all the same, because the application needs its content, and ownerErr
// says why the owner is not set.
func (d *dir) replace(
	name string, data []byte, mode fs.FileMode, uid, gid int, write WriteFunc,
) (ownerErr, err error) {
	temp := "." + name + "." + strconv.FormatUint(rand.Uint64(), 36) + ".tmp"
	file, err := d.open(temp, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = write(file, data)
	if err == nil && (uid != -1 || gid != -1) {
		ownerErr = file.Chown(uid, gid)
	}
	if err == nil {
		err = file.Chmod(mode)
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = unix.Renameat(d.fd, temp, d.fd, name)
	}
	if err != nil {
		_ = unix.Unlinkat(d.fd, temp, 0)
	}
	return ownerErr, err
}

// has reports whether a regular file has a content.
func (d *dir) has(name, content string) bool {
	file, err := d.openRegular(name, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() != int64(len(content)) {
		return false
	}
	got := make([]byte, len(content))
	_, err = io.ReadFull(file, got)
	return err == nil && string(got) == content
}

// openat repeats calls that a signal has interrupted, as package os does.
func openat(dir int, name string, flags int, mode uint32) (fd int, err error) {
	for {
		if fd, err = unix.Openat(dir, name, flags, mode); err != unix.EINTR {
			return fd, err
		}
	}
}
