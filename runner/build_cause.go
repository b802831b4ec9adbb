package runner

import (
	"regexp"
	"slices"
	"strings"

	"waypoint/internal/shorten"
)

const (
	keptBuildOutput = 64 << 10 // bytes in which the cause of a failed build is looked for
	maxCause        = 300      // bytes
)

var (
	// stepPrefix matches what BuildKit puts before the output of a step, and colors.
	stepPrefix = regexp.MustCompile(`^(#\d+ )?\d+\.\d{1,3} |\x1b\[[0-9;]*m`)
	// causeWords match lines in which compilers, package managers and shells complain.
	causeWords = regexp.MustCompile(`(?i)\b(\w*error|fatal|cannot|could not|unable to|undefined|not found|no such|denied)\b|^E: |^\S+:\d+:\d+: `)
	// summaryLine matches what builders print about any failure, and their quotation of the Dockerfile.
	summaryLine = regexp.MustCompile(`did not complete successfully|executor failed running|returned a non-zero code|` +
		`A complete log of this run|^(-+|Dockerfile:\d+|View build details.*)$|^\d+ \|( |$)|^> \[|^#\d+ (\[|DONE|CACHED|CANCELED)`)
)

// buildCause returns the line of a failed build's output that most likely explains the failure, or "".
func buildCause(output string) string {
	var lines []string
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(stepPrefix.ReplaceAllString(line, ""))
		if line != "" && !summaryLine.MatchString(line) {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return ""
	}

	// The first complaint of the last few is the cause, and the others follow from it.
	const lastFew = 20
	lines = lines[max(0, len(lines)-lastFew):]
	at := slices.IndexFunc(lines, causeWords.MatchString)
	if at < 0 {
		at = len(lines) - 1
	}
	return shorten.Line(lines[at], maxCause)
}
