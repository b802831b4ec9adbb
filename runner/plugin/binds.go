package plugin

import (
	"fmt"
	"regexp"
	"strings"
)

// BoundFile is a small text file of the project that an app mounts.
type BoundFile struct {
	File
	Bind      string // the entry in the project file
	Source    string // relative to the project's directory, with slashes
	ReadOnly  bool
	IsInMount bool // a volume or a directory is mounted around its path
}

// Contains reports whether a path, in the form of Dir, is that directory or is in it.
func (d Data) Contains(path string) bool { return strings.HasPrefix(path+"/", d.Dir+"/") }

// FillCommands returns a line for a shell that creates a volume and copies the files of a directory to it.
func FillCommands(dir, volume, project, workspace string) string {
	scope := "-project=" + project
	if workspace != "" {
		scope += " -workspace=" + workspace
	}
	return fmt.Sprintf("waypoint volume create %[1]s %[2]s && waypoint volume cp %[1]s %[3]s %[2]s:/",
		scope, shellWord(volume), shellWord(dir+"/."))
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

// shellWord quotes a text for a shell, if it needs that.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
