// Package files writes the files that a configuration asks for and removes them
// when it no longer does. It never touches other files.
//
// It must not know when files are written or who reads them.
package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/api/entrypointpb"
)

const defaultMode = 0o600 // applies to a file whose configuration has no mode

// errOwner begins the error for a file that has its content, but not its owner.
var errOwner = errors.New("set owner")

// Set is the configuration files that this process has written.
type Set struct {
	write    WriteFunc
	accounts accounts
	written  map[string]*entrypointpb.ConfigFile // by path
	dirs     []string                            // created, outer before inner

	kept map[string]*keptFile // by path

	granted       []string // see ExpectGrants
	grantDeadline time.Time
}

// WriteFunc writes the content of a new file, as (*os.File).Write does.
type WriteFunc func(file *os.File, data []byte) (int, error)

// Failure is a file that is not as the configuration wants it.
type Failure struct {
	Path    string
	Err     error
	Missing bool // the file does not have its content either
}

// NewSet returns an empty set.
func NewSet(write WriteFunc) *Set {
	return &Set{
		write:    write,
		accounts: systemAccounts(),
		written:  make(map[string]*entrypointpb.ConfigFile),
		kept:     make(map[string]*keptFile),
	}
}

// Update makes the files on disk those that are wanted: it removes the others of
// the set and writes what has changed. With rewrite it writes all, because the
// application may have changed them. It continues after a failure.
func (s *Set) Update(want []*entrypointpb.ConfigFile, rewrite bool) []Failure {
	paths := make(map[string]bool, len(want))
	for _, file := range want {
		paths[filepath.Clean(file.GetPath())] = true
	}
	failures := s.remove(paths)
	s.removeDirs(paths)
	for _, file := range want {
		path := filepath.Clean(file.GetPath())
		if !rewrite && Equal(s.written[path], file) {
			continue
		}
		if err := s.putUnlessChanged(path, file); err != nil {
			failures = append(failures, Failure{
				Path:    path,
				Err:     fmt.Errorf("write %s: %w", path, err),
				Missing: !errors.Is(err, errChanged) && !hasContent(resolveLink(path), file.GetContent()),
			})
		}
	}
	return failures
}

// remove removes the files whose paths are not among keep.
func (s *Set) remove(keep map[string]bool) (failures []Failure) {
	for path := range s.written {
		if keep[path] || s.kept[path] != nil {
			continue
		}
		if err := remove(resolveLink(path), 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failures = append(failures, Failure{Path: path, Err: fmt.Errorf("remove %s: %w", path, err)})
			continue
		}
		delete(s.written, path)
	}
	return failures
}

// put writes one file: atomically if this user can write to its directory, and otherwise in place.
func (s *Set) put(path string, file *entrypointpb.ConfigFile) error {
	err := s.replace(path, file)
	if errors.Is(err, errOwner) || !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := s.overwriteGranted(path, []byte(file.GetContent()), modeOf(file), err); err != nil {
		return err
	}
	s.written[path] = file
	return nil
}

// resolveLink returns the path at which a file is written. That is its own path, unless the platform has put a link to
// linkedDir there, as it does in a read-only root file system.
func resolveLink(path string) string {
	const linkedDir = "/.waypoint-files"
	if target, _ := os.Readlink(path); target == linkedDir+path {
		return target
	}
	return path
}

func modeOf(file *entrypointpb.ConfigFile) fs.FileMode {
	if file.GetMode() == 0 {
		return defaultMode
	}
	return fs.FileMode(file.GetMode()).Perm()
}

// replace writes one file, if need be without its owner.
func (s *Set) replace(path string, file *entrypointpb.ConfigFile) error {
	dir, err := s.createDir(filepath.Dir(resolveLink(path)))
	if err != nil {
		return err
	}
	defer dir.close()
	mode := modeOf(file)
	uid, gid, unknown := s.accounts.resolve(file.GetOwner())
	ownerErr, err := dir.replace(filepath.Base(path), []byte(file.GetContent()), mode, uid, gid, s.write)
	if err != nil {
		return err
	}
	s.written[path] = file
	if err := errors.Join(unknown, ownerErr); err != nil {
		return fmt.Errorf("%w to %q: %w", errOwner, file.GetOwner(), err)
	}
	return nil
}

// createDir opens a directory. It creates the directory and its parents if they
// are missing.
func (s *Set) createDir(path string) (*dir, error) {
	opened, err := openDir(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return opened, err
	}
	parent, err := s.createDir(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer parent.close()
	if err := parent.mkdir(filepath.Base(path)); err == nil {
		s.dirs = append(s.dirs, path)
	} else if !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return openDir(path)
}

// removeDirs removes created directories that are empty, except those on the way
// to one of the paths.
func (s *Set) removeDirs(paths map[string]bool) {
	for i, dir := range slices.Backward(s.dirs) {
		inUse := false
		for path := range paths {
			inUse = inUse || strings.HasPrefix(path, dir+"/")
		}
		if inUse {
			continue
		}
		if err := remove(dir, unix.AT_REMOVEDIR); err == nil || errors.Is(err, fs.ErrNotExist) {
			s.dirs = slices.Delete(s.dirs, i, i+1)
		}
	}
}

// remove removes a file, or an empty directory with the flag AT_REMOVEDIR.
func remove(path string, flag int) error {
	dir, err := openDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.close()
	return unix.Unlinkat(dir.fd, filepath.Base(path), flag)
}

// hasContent reports whether a regular file has a content.
func hasContent(path, content string) bool {
	dir, err := openDir(filepath.Dir(path))
	if err != nil {
		return false
	}
	defer dir.close()
	return dir.has(filepath.Base(path), content)
}

// Equal reports whether two files are the same to a reader; nil equals nothing.
func Equal(a, b *entrypointpb.ConfigFile) bool {
	return a != nil && b != nil && a.GetPath() == b.GetPath() && a.GetMode() == b.GetMode() &&
		a.GetOwner() == b.GetOwner() && a.GetContent() == b.GetContent()
}
