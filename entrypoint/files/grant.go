package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// grantPoll is the time between two checks whether a file has been granted.
const grantPoll = 20 * time.Millisecond

// Grant gives a file to a user who could not create it, so that the user's entrypoint can write it in place. It creates
// the file if that is missing. Only root can call it.
//
// Grant does nothing unless only root can change the file's directory and all directories above it. Elsewhere the user
// may need no help, and could have put another file at the path.
func Grant(path string, uid int) error {
	path = filepath.Clean(path)
	if uid == 0 || !isPrivate(filepath.Dir(path)) {
		return nil
	}
	dir, err := NewSet(nil).createDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.close()
	file, err := dir.openRegular(filepath.Base(path), unix.O_CREAT)
	if err != nil {
		return err
	}
	defer file.Close()
	return HandOver(file, uid)
}

// HandOver makes a user the owner of a file or a directory. In a container without the capability CHOWN, it opens the
// file to all users instead. Only root and that user can run there.
func HandOver(file *os.File, uid int) error {
	err := file.Chown(uid, -1)
	if errors.Is(err, fs.ErrPermission) {
		return file.Chmod(fs.ModePerm)
	}
	return err
}

// GrantDir is like Grant, for a directory.
func GrantDir(path string, uid int) error {
	if uid == 0 || !isPrivate(path) {
		return nil
	}
	dir, err := NewSet(nil).createDir(path)
	if err != nil {
		return err
	}
	defer dir.close()
	opened, err := dir.open(".", unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer opened.Close()
	return HandOver(opened, uid)
}

// isPrivate reports whether only root can put anything into a directory or, if it is missing, into its nearest parent.
func isPrivate(path string) bool {
	dir, err := openDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return isPrivate(filepath.Dir(path))
	}
	if err != nil {
		return false
	}
	defer dir.close()
	return dir.private
}

// ExpectGrants says that another process calls Grant for these paths, at the latest by the deadline.
func (s *Set) ExpectGrants(paths []string, deadline time.Time) {
	for _, path := range paths {
		s.granted = append(s.granted, filepath.Clean(path))
	}
	s.grantDeadline = deadline
}

// overwriteGranted writes a file in place, and waits for its grant if necessary. It returns the error denied if the
// file is not granted.
func (s *Set) overwriteGranted(path string, data []byte, mode fs.FileMode, denied error) error {
	if !slices.Contains(s.granted, path) {
		return denied
	}
	for {
		err := s.overwrite(path, data, mode)
		if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if time.Now().After(s.grantDeadline) {
			return fmt.Errorf("%w: choose a directory in which the app's user can write, such as one in scratch_path",
				denied)
		}
		<-time.After(grantPoll)
	}
}

// overwrite writes a file in place that has been handed over to this user.
func (s *Set) overwrite(path string, data []byte, mode fs.FileMode) error {
	// The mode of the last write may not permit the next one. Only the owner can change it.
	_ = os.Chmod(path, defaultMode|mode)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = s.write(file, data) // The file is cut afterward, so that readers never find it empty.
	if modeErr := file.Chmod(mode); !errors.Is(modeErr, fs.ErrPermission) {
		err = errors.Join(err, modeErr)
	}
	return errors.Join(err, file.Truncate(int64(len(data))), file.Close())
}

// openRegular opens a regular file for reading, with further flags.
func (d *dir) openRegular(name string, flags int) (*os.File, error) {
	file, err := d.open(name, flags|unix.O_NONBLOCK, defaultMode)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		file.Close()
		return nil, fmt.Errorf("%s is not a regular file", file.Name())
	}
	return file, nil
}
