package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxLine is far above the longest event, because "go test" splits long output.
const maxLine = 16 << 20

// event is a line of "go test -json". See "go doc test2json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// summary counts top-level tests. Subtests count as a part of theirs.
type summary struct {
	out         io.Writer
	listSkipped bool

	running         map[string]*packageRun
	passed, skipped int
	failed          []string
}

// packageRun has the output of a package that has not ended.
type packageRun struct {
	tests      map[string][]byte // of the tests that have not ended
	other      []byte
	hasFailure bool
}

func newSummary(out io.Writer, listSkipped bool) *summary {
	return &summary{out: out, listSkipped: listSkipped, running: map[string]*packageRun{}}
}

func (s *summary) read(events io.Reader) error {
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			e = event{Output: lines.Text() + "\n"}
		}
		s.handle(e)
	}
	for _, pkg := range slices.Sorted(maps.Keys(s.running)) {
		s.failPackage(pkg)
	}
	return lines.Err()
}

func (s *summary) handle(e event) {
	if e.Package == "" { // The compiler has printed it.
		fmt.Fprint(s.out, e.Output)
		return
	}
	if s.running[e.Package] == nil {
		s.running[e.Package] = &packageRun{tests: map[string][]byte{}}
	}
	if e.Test == "" {
		s.handlePackage(e)
	} else {
		s.handleTest(e)
	}
}

func (s *summary) handleTest(e event) {
	run := s.running[e.Package]
	name, _, isSubtest := strings.Cut(e.Test, "/")
	isProgress := strings.HasPrefix(e.Output, "=== ") || strings.HasPrefix(strings.TrimSpace(e.Output), "--- PASS: ")
	if !isProgress {
		run.tests[name] = append(run.tests[name], e.Output...)
	}
	if isSubtest {
		return
	}
	switch e.Action {
	case "pass":
		s.passed++
		delete(run.tests, name)
	case "skip":
		s.skipped++
		if s.listSkipped {
			fmt.Fprintf(s.out, "%s", run.tests[name])
		}
		delete(run.tests, name)
	case "fail":
		s.failTest(e.Package, name)
	}
}

func (s *summary) handlePackage(e event) {
	run := s.running[e.Package]
	run.other = append(run.other, e.Output...)
	switch e.Action {
	case "pass":
		fmt.Fprintf(s.out, "ok  \t%s\t%.1fs\n", e.Package, e.Elapsed)
		delete(s.running, e.Package)
	case "skip": // The package has no tests.
		delete(s.running, e.Package)
	case "fail":
		s.failPackage(e.Package)
	}
}

func (s *summary) failTest(pkg, name string) {
	run := s.running[pkg]
	fmt.Fprintf(s.out, "%s", run.tests[name])
	s.failed = append(s.failed, pkg+" "+name+lastEntries(run.tests[name]))
	run.hasFailure = true
	delete(run.tests, name)
}

// logEntry matches the first line of what a test has logged with one call.
var logEntry = regexp.MustCompile(`(?m)^ {4,8}\w+\.go:\d+: .{0,300}`)

// lastEntries returns the first lines of a test's last entries, each after a line break. The reason of a failure is usually
// among them, and a log that is cut short may have only the totals.
func lastEntries(output []byte) (text string) {
	const count = 6
	entries := logEntry.FindAll(output, -1)
	for _, entry := range entries[max(0, len(entries)-count):] {
		text += "\n" + string(entry)
	}
	return text
}

// failPackage fails the tests that a panic or a timeout has cut short. If no test explains the failure, the package counts
// as one failed test: it does not compile, or its TestMain has found a fault.
func (s *summary) failPackage(pkg string) {
	run := s.running[pkg]
	for _, name := range slices.Sorted(maps.Keys(run.tests)) {
		s.failTest(pkg, name)
	}
	fmt.Fprintf(s.out, "%s", run.other)
	if !run.hasFailure {
		s.failed = append(s.failed, pkg)
	}
	delete(s.running, pkg)
}

// printTotals reports whether the run has succeeded.
func (s *summary) printTotals() bool {
	fmt.Fprintln(s.out)
	for _, name := range s.failed {
		fmt.Fprintln(s.out, "FAILED:", name)
	}
	fmt.Fprintf(s.out, "%d passed, %d failed, %d skipped\n", s.passed, len(s.failed), s.skipped)
	return s.passed > 0 && len(s.failed) == 0
}
