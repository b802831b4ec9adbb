package databases

import (
	"strings"

	"waypoint/internal/shorten"
)

// linesForUsers splits what a member has printed. It leaves out empty lines, and the stack traces of Python.
func linesForUsers(output string) (lines []string) {
	for line := range strings.Lines(output) {
		line = strings.TrimRight(line, "\n")
		if line != "" && !strings.HasPrefix(line, "  ") && !strings.HasPrefix(line, "Traceback") {
			lines = append(lines, line)
		}
	}
	return lines
}

// quoteLast returns the end of an error, which is often all of a job that a notification or a script shows.
func quoteLast(lines []string) string {
	const maxLines, maxLength = 3, 200
	if len(lines) == 0 {
		return "; Docker has returned none of its output"
	}
	var quoted []string
	for _, line := range lines[max(0, len(lines)-maxLines):] {
		quoted = append(quoted, shorten.Line(strings.ToValidUTF8(line, "?"), maxLength))
	}
	return "; its last lines: " + strings.Join(quoted, " | ")
}
