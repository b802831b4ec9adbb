package hosts

import (
	"os"
	"slices"
	"strings"
)

// OwnLines returns the lines that make names lead to this container. It takes the container's addresses from the lines
// that the engine has written for its hostname, because a program that listens on such a name must stay reachable.
func OwnLines(path, hostname string, names []string) (lines []string) {
	text, _ := os.ReadFile(path) // Without the file, there is nothing to correct.
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		ofEngine := len(fields) > 1 && !strings.HasSuffix(line, mark) && !strings.HasPrefix(fields[0], "#")
		if !ofEngine || !slices.Contains(fields[1:], hostname) {
			continue
		}
		for _, name := range names {
			if validName(name) {
				lines = append(lines, fields[0]+"\t"+name)
			}
		}
	}
	return lines
}

// isOwn reports whether Updater.Own has a line for a name.
func (u *Updater) isOwn(name string) bool {
	return slices.ContainsFunc(u.Own, func(line string) bool { return strings.HasSuffix(line, "\t"+name) })
}

func (u *Updater) noteOwnDone() {
	if u.OwnDone != nil {
		u.OwnDone()
	}
}
