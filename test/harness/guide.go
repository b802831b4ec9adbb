package harness

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// Guide is a document that shows commands ("$ waypoint ...") with what they print.
type Guide string

// ReadGuide reads a document of the folder docs, for a test two folders below the module's.
func ReadGuide(name string) (Guide, error) {
	text, err := os.ReadFile("../../docs/" + name)
	return Guide(text), err
}

// Shows returns an error unless the guide has the text, such as a command and its output. What
// differs between runs does not count: IDs, times, addresses, sizes, paths, and the width of
// columns.
func (g Guide) Shows(text string) error {
	if text == "" || !strings.Contains(sameInAllRuns(string(g)), sameInAllRuns(text)) {
		return fmt.Errorf("the guide does not show:\n%s", text)
	}
	return nil
}

// Matches returns an error unless a command has printed what a guide shows as its whole output. There, "..." stands for
// any text. What differs between runs does not count, as with Guide.Shows.
func Matches(shown, printed string) error {
	parts := strings.Split(sameInAllRuns(shown), "...")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(strings.TrimSpace(part))
	}
	pattern := regexp.MustCompile("^" + strings.Join(parts, ".*") + "$")
	if !pattern.MatchString(strings.TrimSpace(sameInAllRuns(printed))) {
		return fmt.Errorf("the guide shows:\n%s\nbut the command has printed:\n%s", shown, printed)
	}
	return nil
}

var varying = []struct {
	pattern *regexp.Regexp
	name    string
}{
	{regexp.MustCompile(`\b01[0-9A-Z]{24}\b`), "ID"},
	{regexp.MustCompile(`wpj_[\w.-]+`), "TOKEN"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d([T ]\d\d:\d\d:\d\d(\.\d+)?(Z| UTC)?)?`), "TIME"},
	{regexp.MustCompile(`just now|\d+[smhd] ago`), "AGO"},
	{regexp.MustCompile(`\b(\d+m )?\d+(\.\d+)?m?s\b`), "DURATION"},
	{regexp.MustCompile(`(?m) [0-9A-Z]{6}$`), " INSTANCE"},
	{regexp.MustCompile(` [0-9A-Z]{6} \| `), " INSTANCE | "}, // before a line of a log
	{regexp.MustCompile(`postgres:\d+ \(.*\)`), "IMAGE"},
	{regexp.MustCompile(`s3://\S+`), "LOCATION"},
	{regexp.MustCompile(`\d+\.\d+\.\d+\.\d+:\d+`), "ADDRESS"},
	{regexp.MustCompile(`\d+\.\d+\.\d+(-dev)?\b`), "RELEASE"},
	{regexp.MustCompile(`\d+(\.\d+)? ([KM]i)?B\b`), "SIZE"},
	{regexp.MustCompile(`\b\d+(\.\d)?[KMG]\b`), "SIZE"}, // as df and du print it
	{regexp.MustCompile(`(?i)entry +\d+( of term \d+)?`), "ENTRY"},
	{regexp.MustCompile(`(?m)^(\d+ +TIME .*\n)+`), "ENTRIES\n"}, // that were never confirmed
	{regexp.MustCompile(`(?m)^\* `), "  "},                      // the leader
	{regexp.MustCompile(`([\s=(])/[\w./-]+`), "${1}PATH"},
	{regexp.MustCompile(`\s+`), " "},
}

func sameInAllRuns(text string) string {
	for _, v := range varying {
		text = v.pattern.ReplaceAllString(text, v.name)
	}
	return text
}
