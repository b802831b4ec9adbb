package copies

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// paths is the directory with the symbolic links through which containers reach volumes. Docker cannot start a
// container whose link is missing, and the directory is empty after a boot.
type paths string

// add makes the link of a volume, or of one of its snapshots. The names are those of copiespb.Path and
// copiespb.SnapshotPath.
func (p paths) add(id, snapshotID, target string) error {
	path := filepath.Join(string(p), strings.TrimSuffix(id+"."+snapshotID, "."))
	if present, _ := os.Readlink(path); present == target {
		return nil
	}
	if err := os.MkdirAll(string(p), 0o700); err != nil {
		return fmt.Errorf("show the volume: %w", err)
	}
	// Two goroutines may show the same snapshot, and a container may be looking for it.
	draft := filepath.Join(string(p), "."+rand.Text())
	if err := cmp.Or(os.Symlink(target, draft), os.Rename(draft, path)); err != nil {
		return fmt.Errorf("show the volume: %w", err)
	}
	return nil
}

// has reports whether a snapshot has its link.
func (p paths) has(id, snapshotID string) bool {
	_, err := os.Lstat(filepath.Join(string(p), id+"."+snapshotID))
	return err == nil
}

// hide removes a volume's own link, so that no app can start. The links of its subpaths follow by themselves.
func (p paths) hide(id string) error {
	if err := os.Remove(filepath.Join(string(p), id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("hide the volume: %w", err)
	}
	return nil
}

// removeExcept removes the links of a volume, apart from those of some snapshots. The ID "" is the volume's own link,
// with which its subpaths stay or go.
func (p paths) removeExcept(id string, snapshotIDs ...string) error {
	entries, err := os.ReadDir(string(p))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		volumeID, snapshotID, _ := strings.Cut(entry.Name(), ".")
		if volumeID == id && !slices.Contains(snapshotIDs, snapshotID) && !p.isSubpath(entry.Name()) {
			err = errors.Join(err, os.Remove(filepath.Join(string(p), entry.Name())))
		}
	}
	if !slices.Contains(snapshotIDs, "") {
		err = errors.Join(err, p.removeSubpaths(id))
	}
	if err != nil {
		return fmt.Errorf("hide the volume: %w", err)
	}
	return nil
}
