// Package filekind judges by the path of a file in a container what the file is for.
//
// It reads no files, and must not know what its callers do with them.
package filekind

import (
	"regexp"
	"slices"
	"strings"
)

var (
	databaseName = regexp.MustCompile(`(?i)\.(db3?|sqlite3?|rdb|aof|bolt|duckdb|kdbx)(-wal|-journal)?$`)
	cachePath    = regexp.MustCompile(`^/(dev|run|var/(run|lock|cache|lib/apt/lists))/|/(\.cache|\.npm|__pycache__)/`)
	scratchPath  = regexp.MustCompile(`^/(tmp|var/(tmp|log|lib/php/sessions))/|/cache/|` +
		`\.(pid|log|sock)$|/\.\w+_history$|/sbin/docker-init$`)
	settingsPath = regexp.MustCompile(`^(/usr/local)?/etc/`)
)

// IsDatabase reports whether a file is named like those of embedded databases.
func IsDatabase(name string) bool { return databaseName.MatchString(name) }

// IsScratch reports whether the path of a file says that no app counts on keeping it.
func IsScratch(name string) bool {
	return cachePath.MatchString(name) || (scratchPath.MatchString(name) && !IsDatabase(name))
}

// IsSettings reports whether a file is among the settings of the system.
func IsSettings(name string) bool { return settingsPath.MatchString(name) && !IsDatabase(name) }

// IsWithin reports whether an absolute path is a directory or in it.
func IsWithin(dir, name string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// IsWithinAny is like IsWithin, for any of several directories.
func IsWithinAny(dirs []string, name string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return IsWithin(dir, name) })
}
