package main

import (
	"bufio"
	"bytes"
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
	ended           map[string]bool // packages
	unsound         map[string]bool // packages that have crashed, or whose TestMain has reported something
	passed, skipped int
	failed, flaky   []failure
}

// failure is a test that has failed. Its name is empty if the whole package has.
type failure struct {
	pkg, test    string
	reason       string // lines, each after a line break
	isRepeatable bool
}

func (f failure) String() string { return strings.TrimSpace(f.pkg+" "+f.test) + f.reason }

// packageRun has the output of a package that has not ended.
type packageRun struct {
	tests      map[string][]byte // of the tests that have not ended
	other      []byte
	hasFailure bool
}

func newSummary(out io.Writer, listSkipped bool) *summary {
	return &summary{
		out:         out,
		listSkipped: listSkipped,
		running:     map[string]*packageRun{},
		ended:       map[string]bool{},
		unsound:     map[string]bool{},
	}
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
		took := fmt.Sprintf("%.1fs", e.Elapsed)
		if bytes.Contains(run.other, []byte("\t(cached)")) {
			took = "(cached)"
		}
		fmt.Fprintf(s.out, "ok  \t%s\t%s\n", e.Package, took)
		s.endPackage(e.Package)
	case "skip": // The package has no tests.
		s.endPackage(e.Package)
	case "fail":
		s.failPackage(e.Package)
	}
}

func (s *summary) endPackage(pkg string) {
	delete(s.running, pkg)
	s.ended[pkg] = true
}

// expect fails each of the packages that has not reported, as when "go test" could not start.
func (s *summary) expect(packages []string) {
	for _, pkg := range packages {
		if !s.ended[pkg] {
			s.failed = append(s.failed, failure{pkg: pkg, reason: "\n    its tests have not run"})
		}
	}
}

func (s *summary) failTest(pkg, name string) {
	run := s.running[pkg]
	output := run.tests[name]
	fmt.Fprintf(s.out, "%s", output)

	s.failed = append(s.failed, failure{pkg: pkg, test: name, reason: lastEntries(output), isRepeatable: onlyTimedOut(output)})
	s.unsound[pkg] = s.unsound[pkg] || crashed.Match(output)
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
	if len(run.tests) > 0 || len(closingLine.ReplaceAll(run.other, nil)) > 0 {
		s.unsound[pkg] = true
	}

	for _, name := range slices.Sorted(maps.Keys(run.tests)) {
		s.failTest(pkg, name)
	}
	fmt.Fprintf(s.out, "%s", run.other)
	if !run.hasFailure {
		s.failed = append(s.failed, failure{pkg: pkg})
	}
	s.endPackage(pkg)
}

// printTotals reports whether the run has succeeded.
func (s *summary) printTotals() bool {
	fmt.Fprintln(s.out)
	for _, f := range s.flaky {
		fmt.Fprintln(s.out, "FLAKY:", f)
	}
	for _, f := range s.failed {
		fmt.Fprintln(s.out, "FAILED:", f)
	}
	fmt.Fprintf(s.out, "%d passed, %d failed, %d skipped\n", s.passed, len(s.failed), s.skipped)
	return s.passed > 0 && len(s.failed) == 0
}
