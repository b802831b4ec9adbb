package command

import (
	"strings"

	"waypoint/api/logspb"
	"waypoint/command/cli"
	"waypoint/internal/logs"
)

// logSources lists the values of -source.
func logSources() []string { return []string{"app", "stdout", "stderr", "edge"} }

// parseSources returns the sources that the values of -source mean. Without values, it returns all sources.
func parseSources(names []string) ([]logspb.Source, error) {
	if len(names) == 0 {
		names = []string{"app", "edge"}
	}
	var list []logspb.Source
	for _, name := range names {
		switch name {
		case "app":
			list = append(list, logspb.Source_SOURCE_STDOUT, logspb.Source_SOURCE_STDERR,
				logspb.Source_SOURCE_ENTRYPOINT)
		case "stdout":
			list = append(list, logspb.Source_SOURCE_STDOUT)
		case "stderr":
			list = append(list, logspb.Source_SOURCE_STDERR)
		case "edge":
			list = append(list, logspb.Source_SOURCE_EDGE)
		default:
			return nil, cli.Usagef("-source=%s: use %s", name, strings.Join(logSources(), ", "))
		}
	}
	return list, nil
}

// maxJoined is how many bytes of an unfinished line are kept while -grep has not found its text in the line.
const maxJoined = 1 << 20

// logFilter selects log lines.
type logFilter struct {
	since int64  // the time of the oldest line to keep, in Unix nanoseconds
	text  string // what a line must contain; if it is empty, all lines are kept

	open map[logSource]*openLine // lines whose end is still to come
}

type logSource struct {
	instance string
	source   logspb.Source
}

// openLine is a line of which only parts have arrived.
type openLine struct {
	parts    []*logspb.Line // held back until the text is found
	text     []byte         // the data of these parts, joined
	selected bool           // the text has been found, so further parts are printed at once
}

// apply removes the lines from a batch that the filter does not select.
func (f *logFilter) apply(batch *logspb.Batch) {
	if f.since == 0 && f.text == "" {
		return
	}
	var kept []*logspb.Line
	for _, line := range batch.GetLines() {
		if line.GetTime() >= f.since {
			kept = append(kept, f.grep(logSource{batch.GetInstanceId(), line.GetSource()}, line)...)
		}
	}
	batch.Lines = kept
}

// grep returns what to print now that this line, or part of a line, has arrived. If a part completes the text that is
// searched for, the result has all parts of the line so far.
func (f *logFilter) grep(from logSource, line *logspb.Line) []*logspb.Line {
	search := logs.NewSearch([]byte(f.text), false)
	open := f.open[from]
	switch {
	case f.text == "":
		return []*logspb.Line{line}
	case open == nil && !line.GetPartial():
		if search.Matches(line.GetData()) {
			return []*logspb.Line{line}
		}
		return nil
	case open == nil:
		if f.open == nil {
			f.open = map[logSource]*openLine{}
		}
		open = &openLine{}
		f.open[from] = open
	}
	if !line.GetPartial() {
		delete(f.open, from)
	}
	if open.selected {
		return []*logspb.Line{line}
	}
	open.parts = append(open.parts, line)
	open.text = append(open.text, line.GetData()...)
	if search.Matches(open.text) {
		parts := open.parts
		*open = openLine{selected: true}
		return parts
	}
	if len(open.text) > maxJoined {
		*open = openLine{}
	}
	return nil
}
