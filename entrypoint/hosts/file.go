package hosts

import (
	"errors"
	"os"
	"strings"

	"waypoint/entrypoint/proc"
)

// Path is the file that all resolvers read before they ask DNS.
const Path = "/etc/hosts"

// mark ends our lines.
const mark = "\t# waypoint\n"

// CheckFresh returns an error if a program in this container may use old lines: Go reads the file only every 5 s.
func CheckFresh() error {
	if proc.MayRunGo() {
		return errors.New("a Go program may be running")
	}
	return nil
}

// validName reports whether a name is one word of the file.
func validName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' })
}

// write replaces our lines in a file. Engines mount the file, so it can only be changed in place. The new text goes
// in with one write, and only then is the file truncated, so that readers never find it empty.
func write(path string, lines []string) error {
	old, err := os.ReadFile(path)
	if err != nil && len(lines) > 0 {
		return err
	}
	if len(lines) == 0 && !strings.Contains(string(old), mark) {
		return nil
	}
	var text strings.Builder
	for line := range strings.Lines(string(old)) {
		if !strings.HasSuffix(line, mark) {
			text.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	for _, line := range lines {
		text.WriteString(line + mark)
	}
	if text.String() == string(old) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text.String() + strings.Repeat("\n", max(0, len(old)-text.Len())))
	if err == nil {
		err = f.Truncate(int64(text.Len()))
	}
	return errors.Join(err, f.Close())
}
