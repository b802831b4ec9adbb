package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"
)

type outcome string

const (
	notRun  outcome = "not run"
	passed  outcome = "passed"
	failed  outcome = "FAILED"
	skipped outcome = "SKIPPED"
)

type result struct {
	Outcome outcome
	Took    time.Duration
	Commit  string
	// Attempts counts the runs of the test, so that one that passes only now and then stands out.
	Attempts int
}

// results keeps the newest result of each test, and the logs of all its attempts, in a directory for that test.
type results struct{ dir string }

func (r results) dirOf(t test) string { return filepath.Join(r.dir, t.suite.name, t.pkg, t.name) }

func (r results) logOf(t test, attempt int) string {
	return filepath.Join(r.dirOf(t), fmt.Sprintf("%d.log", attempt))
}

// of returns the result of a test. A test whose result cannot be read has not run.
func (r results) of(t test) result {
	var saved result
	text, err := os.ReadFile(filepath.Join(r.dirOf(t), "result.json"))
	if err != nil || json.Unmarshal(text, &saved) != nil {
		return result{Outcome: notRun}
	}
	return saved
}

// save counts an attempt, and replaces the test's result.
func (r results) save(t test, newest result, log []byte) error {
	newest.Attempts = r.of(t).Attempts + 1
	text, err := json.Marshal(newest)
	if err != nil {
		return err
	}
	return errors.Join(
		os.MkdirAll(r.dirOf(t), 0o755),
		os.WriteFile(r.logOf(t, newest.Attempts), log, 0o644),
		os.WriteFile(filepath.Join(r.dirOf(t), "result.json"), text, 0o644),
	)
}

func (r results) forget(tests []test) error {
	for _, t := range tests {
		if err := os.RemoveAll(r.dirOf(t)); err != nil {
			return err
		}
	}
	return nil
}

// printTable prints a row for each test and the totals, and reports whether all tests have passed.
func (r results) printTable(out io.Writer, tests []test, commit string) bool {
	counts, ofOtherCommits := map[outcome]int{}, 0
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSUITE\tPACKAGE\tTEST\tRESULT\tTIME\tCOMMIT\tNOTE")
	for _, t := range tests {
		got := r.of(t)
		counts[got.Outcome]++
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t", t.suite.name, t.pkg, t.name, got.Outcome)
		if got.Outcome == notRun {
			fmt.Fprintln(table, "-\t-\t")
			continue
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", got.Took, got.Commit, r.note(t, got))
		if got.Commit != commit {
			ofOtherCommits++
		}
	}
	_ = table.Flush() // Nothing can report that the output is gone.
	fmt.Fprintf(out, "\n%d passed, %d failed, %d skipped, %d not run\n",
		counts[passed], counts[failed], counts[skipped], counts[notRun])
	if ofOtherCommits > 0 {
		fmt.Fprintf(out, "Results from other commits than %s: %d. FRESH=1 starts over.\n", commit, ofOtherCommits)
	}
	return counts[passed] == len(tests)
}

func (r results) note(t test, got result) string {
	switch {
	case got.Outcome != passed:
		return r.logOf(t, got.Attempts)
	case got.Attempts > 1:
		return fmt.Sprint("in attempt ", got.Attempts)
	}
	return ""
}
