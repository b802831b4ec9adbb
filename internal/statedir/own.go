package statedir

import (
	"io/fs"
	"os"
	"path/filepath"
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
// reached, or a recovery file.
func (o Own) Has(entry fs.DirEntry) bool {
	if !entry.IsDir() {
		return strings.HasPrefix(entry.Name(), RecoveryFile)
	}
	info, err := entry.Info()
	return err == nil && slices.ContainsFunc(o, func(own fs.FileInfo) bool { return os.SameFile(own, info) })
}
