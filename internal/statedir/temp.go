package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// minAbandonedAge is how old an unlocked directory must be to count as abandoned: a new directory is not locked
// yet.
const minAbandonedAge = time.Minute

// Temp is a temporary directory. It is locked until it is removed or its process ends.
type Temp struct {
	Path string // without links, as commands see it
	lock *os.File
}

// NewTemp makes a directory whose name says what it is for, and removes those that killed processes have left.
//
// It is in the state directory, because /tmp may be memory, or private to this process and so unreadable for a
// container engine. Only a user who cannot write there gets one in TMPDIR.
func NewTemp(purpose string) (*Temp, error) {
	parent, err := Path("tmp")
	if err == nil {
		err = os.MkdirAll(parent, 0o700)
	}
	var made *Temp
	if err == nil {
		removeAbandoned(parent)
		made, err = newTemp(parent, purpose+"-")
	}
	if err == nil {
		return made, nil
	}
	if made, fallback := newTemp("", "waypoint-"+purpose+"-"); fallback == nil {
		return made, nil
	}
	return nil, fmt.Errorf(
		"make a temporary directory: %w; set XDG_STATE_HOME to a directory that this user can write to",
		err)
}

func newTemp(parent, prefix string) (*Temp, error) {
	path, err := os.MkdirTemp(parent, prefix)
	if err != nil {
		return nil, err
	}
	t := &Temp{}
	if t.Path, err = filepath.EvalSymlinks(path); err == nil {
		t.lock, err = lockDir(path)
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	return t, nil
}

func lockDir(path string) (*os.File, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// Clear removes what is in the directory.
func (t *Temp) Clear() error {
	entries, err := os.ReadDir(t.Path)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		err = errors.Join(err, RemoveAll(filepath.Join(t.Path, entry.Name())))
	}
	return err
}

// Remove removes the directory.
func (t *Temp) Remove() error { return errors.Join(RemoveAll(t.Path), t.lock.Close()) }

// RemoveAll is os.RemoveAll for directories that nobody may write to, such as Go's module cache.
func RemoveAll(path string) error {
	if os.RemoveAll(path) == nil {
		return nil
	}
	_ = filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		if entry != nil && entry.IsDir() {
			return os.Chmod(path, 0o700)
		}
		return nil
	})
	return os.RemoveAll(path)
}

// removeAbandoned removes the directories that are not locked, because no reboot cleans the state directory. A
// directory that cannot be removed is tried again next time.
func removeAbandoned(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !info.IsDir() || time.Since(info.ModTime()) < minAbandonedAge {
			continue
		}
		abandoned := &Temp{Path: filepath.Join(parent, entry.Name())}
		if abandoned.lock, err = lockDir(abandoned.Path); err == nil {
			_ = abandoned.Remove()
		}
	}
}
