package rehearsal

import (
	"regexp"
	"strings"

	"waypoint/internal/shorten"
)

const (
	// MaxNewErrors is how many lines a report quotes.
	MaxNewErrors = 5
	// maxLine is how many bytes of such a line it has.
	maxLine = 300
)

var (
	// errorWord matches a level or the name of an exception, but not a path such as "/errors" or a count such as "error=0".
	errorWord = regexp.MustCompile(`(?i)(^|[^\w/.-])(\w*(error|exception)|err|fatal|panic|critical|failed)($|[^\w/=.-])`)
	// variablePart matches what differs between two runs: times, numbers, versions and IDs.
	variablePart = regexp.MustCompile(`[\w.:-]*\d[\w.:-]*`)
	colorCode    = regexp.MustCompile(`\x1b\[[\d;]*m`)
)

// NewErrors returns the lines of a log that look like errors, and unlike all lines of an earlier log.
func NewErrors(before, after string) (found []string) {
	seen := map[string]bool{}
	for line := range strings.Lines(colorCode.ReplaceAllString(before, "")) {
		seen[patternOf(line)] = true
	}

	lines := strings.Split(colorCode.ReplaceAllString(after, ""), "\n")
	for i, line := range lines {
		if len(found) == MaxNewErrors || !errorWord.MatchString(line) || seen[patternOf(line)] {
			continue
		}
		seen[patternOf(line)] = true

		if strings.HasSuffix(line, ":") && i+1 < len(lines) { // The reason follows.
			seen[patternOf(lines[i+1])] = true
			line += " " + lines[i+1]
		}
		found = append(found, shorten.Line(line, maxLine))
	}
	return found
}

func patternOf(line string) string {
	return strings.TrimSpace(variablePart.ReplaceAllString(line, "#"))
}
