package statedir

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// RecoveryFile is the default name of the file that opens a cluster's backups. Users may write it inside a project.
const RecoveryFile = "waypoint.recovery"

// Own are the directories that belong to Waypoint itself, even where they lie inside a project, as when the project
// is the home directory. They hold tokens and copies of the project.
type Own []fs.FileInfo

// OwnPaths returns the directories for state and for settings. They need not exist.
func OwnPaths() (paths []string) {
	if state, err := Path(""); err == nil {
		paths = append(paths, state)
	}
	if settings := os.Getenv("XDG_CONFIG_HOME"); settings != "" {
		paths = append(paths, filepath.Join(settings, "waypoint"))
	}
	if home, err := os.UserHomeDir(); err == nil {
		paths = append(paths, filepath.Join(home, ".config", "waypoint"))
	}
	return slices.Compact(paths)
}

// FindOwn returns the directories among OwnPaths and more that exist.
func FindOwn(more ...string) Own {
	var own Own
	for _, path := range append(OwnPaths(), more...) {
		if info, err := os.Stat(path); err == nil {
			own = append(own, info)
		}
	}
	return own
}

// Has reports whether an entry of a directory is one of Waypoint's own directories, by whatever path it was
// reached, or a recovery file, whatever its name. The entry has a path in files.
func (o Own) Has(files fs.FS, path string, entry fs.DirEntry) bool {
	if !entry.IsDir() {
		return IsRecoveryFile(files, path, entry)
	}
	info, err := entry.Info()
	return err == nil && slices.ContainsFunc(o, func(own fs.FileInfo) bool { return os.SameFile(own, info) })
}

var secretKey = regexp.MustCompile(`AGE-SECRET-KEY-1[0-9A-Z]{8}`)

// IsRecoveryFile reports whether the entry with a path in files has the name or the content of a recovery file.
func IsRecoveryFile(files fs.FS, path string, entry fs.DirEntry) bool {
	const minSize, maxSize = 250, 64 << 10 // bytes, also in UTF-16 and with the largest certificates
	if strings.HasPrefix(entry.Name(), RecoveryFile) {
		return true
	}
	info, err := entry.Info()
	if err != nil || !info.Mode().IsRegular() || info.Size() < minSize || info.Size() > maxSize {
		return false
	}
	text, _ := fs.ReadFile(files, path)                                                         // A file that cannot be read is not copied either.
	if bytes.HasPrefix(text, []byte{0xff, 0xfe}) || bytes.HasPrefix(text, []byte{0xfe, 0xff}) { // UTF-16
		text = bytes.ReplaceAll(text, []byte{0}, nil)
	}
	return bytes.Contains(text, []byte("waypoint_recovery")) && secretKey.Match(text)
}
