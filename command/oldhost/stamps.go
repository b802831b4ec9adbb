package oldhost

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"waypoint/internal/atomicfile"
)

// stamp is a hash of a file's path, inode and time of the last change to that inode. Unlike size and modification time,
// it differs after files or their directories have swapped names, and after a change to extended attributes.
type stamp [12]byte

func stampOf(text string) stamp {
	sum := sha256.Sum256([]byte(text))
	return stamp(sum[:len(stamp{})])
}

// loadStamps reads a file of stamps. A missing file has none.
func loadStamps(path string) (map[stamp]bool, error) {
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	stamps := map[stamp]bool{}
	for chunk := range slices.Chunk(content, len(stamp{})) {
		var s stamp
		copy(s[:], chunk)
		stamps[s] = true
	}
	return stamps, nil
}

// saveStamps replaces a file of stamps, unless the path is empty.
func saveStamps(path string, stamps []stamp) error {
	if path == "" {
		return nil
	}
	var content []byte
	for _, s := range stamps {
		content = append(content, s[:]...)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, content, 0o600)
}
