package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
)

// maxRepeats is the largest number of failures that busy cores can explain.
const maxRepeats = 5

var (
	// timedOut matches the words of internal/wait, of test/harness.Until and of package context.
	timedOut = regexp.MustCompile(`timed out after |\(waited for |(?m)^ {4,8}\w+\.go:\d+: .*deadline exceeded`)
	// crashed matches what Go prints for a panic, a fatal error or a data race, also in a program that a test has started.
	crashed = regexp.MustCompile(`panic: |fatal error: |DATA RACE|race detected`)
	// wrongResult matches a test's report that something is gone, or is not as it must be.
	wrongResult = regexp.MustCompile(`\b(lost|missing|lacks?|want|invariant)\b`)
	// closingLine matches what "go test" prints at the end of each package that has failed.
	closingLine = regexp.MustCompile(`(?m)^(FAIL\b.*|exit status 1)\n`)
)

// onlyTimedOut reports whether a test's output shows a timeout and nothing worse. Lost data and broken invariants are
// wrong results, which must not go away in a second run.
func onlyTimedOut(output []byte) bool {
	hasWrongResult := slices.ContainsFunc(logEntry.FindAll(output, -1), wrongResult.Match)
	return timedOut.Match(output) && !hasWrongResult && !crashed.Match(output)
}

// repeatFailures runs each test that has only timed out once more, alone. The command is a line of shell that takes
// the flags and packages of "go test", and prints JSON. A test that passes then counts as passed, and as flaky.
func (s *summary) repeatFailures(command string) {
	if len(s.failed) > maxRepeats {
		return
	}

	s.failed = slices.DeleteFunc(s.failed, func(f failure) bool {
		if !f.isRepeatable || s.unsound[f.pkg] || !s.passesAlone(command, f) {
			return false
		}
		s.passed++
		s.flaky = append(s.flaky, f)
		return true
	})
}

func (s *summary) passesAlone(command string, f failure) bool {
	fmt.Fprintf(s.out, "\nRepeating %s of %s, alone.\n", f.test, f.pkg)
	cmd := exec.Command("sh", "-c", command+` "$@"`, "sh", "-run=^"+f.test+"$", f.pkg)
	cmd.Stderr = os.Stderr
	events, runErr := cmd.Output()

	again := newSummary(s.out, s.listSkipped)
	readErr := again.read(bytes.NewReader(events))
	return runErr == nil && readErr == nil && again.passed == 1
}
