package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"
)

// event is a line of "go test -json". See "go doc test2json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

type reportFunc func(t test, got outcome, took time.Duration, log []byte) error

// batch reads the output of one "go test -json", and reports each test when it ends.
type batch struct {
	tests  []*progress
	report reportFunc
	err    error // of report

	partialLine []byte
	other       []byte // the output that belongs to no test, such as that of the compiler
}

// progress is what a batch knows of a test.
type progress struct {
	test
	running bool
	outcome outcome
	log     []byte
}

func newBatch(tests []test, report reportFunc) *batch {
	b := &batch{report: report}
	for _, t := range tests {
		b.tests = append(b.tests, &progress{test: t, outcome: notRun})
	}
	return b
}

// Write implements io.Writer. It never fails.
func (b *batch) Write(output []byte) (int, error) {
	b.partialLine = append(b.partialLine, output...)
	for {
		line, rest, found := bytes.Cut(b.partialLine, []byte("\n"))
		if !found {
			return len(output), nil
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Output: string(line) + "\n"}
		}
		b.handle(e)
		b.partialLine = rest
	}
}

func (b *batch) handle(e event) {
	name, _, isSubtest := strings.Cut(e.Test, "/")
	i := slices.IndexFunc(b.tests, func(p *progress) bool { return p.name == name && module+p.pkg == e.Package })
	if i < 0 {
		b.other = append(b.other, e.Output...)
		if e.Test == "" && e.Action == "fail" {
			b.packageFailed(e.Package)
		}
		return
	}
	p := b.tests[i]
	p.log = append(p.log, e.Output...)
	if isSubtest {
		return
	}
	took := time.Duration(e.Elapsed * float64(time.Second))
	switch e.Action {
	case "run", "cont":
		p.running = true
	case "pause":
		p.running = false
	case "pass":
		b.finish(p, passed, took)
	case "fail":
		b.finish(p, failed, took)
	case "skip":
		b.finish(p, skipped, took)
	}
}

// packageFailed fails all tests of a package if none of them explains the failure. Then the package does not compile,
// or its TestMain has found a fault.
func (b *batch) packageFailed(path string) {
	own := slices.DeleteFunc(slices.Clone(b.tests), func(p *progress) bool { return module+p.pkg != path })
	if slices.ContainsFunc(own, func(p *progress) bool { return p.running || p.outcome == failed }) {
		return
	}
	for _, p := range own {
		b.failWithOtherOutput(p)
	}
}

// end fails the tests that were cut short, and returns those that have not begun. If none has begun, it fails all.
func (b *batch) end() (left []test, err error) {
	hasBegun := slices.ContainsFunc(b.tests, func(p *progress) bool { return p.running || p.outcome != notRun })
	for _, p := range b.tests {
		switch {
		case p.running, !hasBegun:
			b.failWithOtherOutput(p)
		case p.outcome == notRun:
			left = append(left, p.test)
		}
	}
	return left, b.err
}

func (b *batch) failWithOtherOutput(p *progress) {
	p.log = append(p.log, b.other...)
	b.finish(p, failed, 0)
}

func (b *batch) finish(p *progress, got outcome, took time.Duration) {
	p.running = false
	p.outcome = got
	b.err = errors.Join(b.err, b.report(p.test, got, took, p.log))
}
