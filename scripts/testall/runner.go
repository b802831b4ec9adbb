package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// runner runs tests, and saves their results.
type runner struct {
	results results
	commit  string
	env     []string  // further variables for the tests
	out     io.Writer // for the progress
}

// run first runs the tests that have no result, so that a run that is stopped often still comes to its end. Then it
// repeats those that had not passed before. A test that fails is no error.
func (r *runner) run(ctx context.Context, tests []test) error {
	var first, again []test
	for _, t := range tests {
		switch r.results.of(t).Outcome {
		case notRun:
			first = append(first, t)
		case failed, skipped:
			again = append(again, t)
		}
	}
	for _, group := range slices.Concat(bySuite(first), bySuite(again)) {
		if err := r.runSuite(ctx, group[0].suite, group); err != nil {
			return err
		}
	}
	return nil
}

// bySuite splits tests wherever another suite begins.
func bySuite(tests []test) (groups [][]test) {
	for i, t := range tests {
		if i == 0 || t.suite != tests[i-1].suite {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], t)
	}
	return groups
}

func (r *runner) runSuite(ctx context.Context, s *suite, tests []test) error {
	fmt.Fprintf(r.out, "Suite %s, tests to run: %d\n", s.name, len(tests))
	prepare := command(ctx, s.prepare)
	prepare.Stdout, prepare.Stderr = r.out, r.out
	if err := prepare.Run(); err != nil {
		fmt.Fprintf(r.out, "Suite %s cannot run: %s: %v\n", s.name, prepare, err)
		return ctx.Err()
	}
	programs, err := os.MkdirTemp("", "waypoint-programs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(programs)

	// A panic or a timeout ends all tests of a package. The next batch has those that had not begun.
	for len(tests) > 0 {
		size := len(tests)
		if s.oneByOne {
			size = 1
		}
		left, err := r.runBatch(ctx, s, tests[:size], programs)
		if err != nil {
			return err
		}
		tests = slices.Concat(left, tests[size:])
	}
	return nil
}

// runBatch calls "go test" once, and returns the tests that are left. These are always fewer than before.
func (r *runner) runBatch(ctx context.Context, s *suite, tests []test, programs string) ([]test, error) {
	b := newBatch(tests, func(t test, got outcome, took time.Duration, log []byte) error {
		if ctx.Err() != nil {
			return ctx.Err() // A test that was interrupted has not failed.
		}
		took = took.Round(time.Second)
		fmt.Fprintf(r.out, "  %-7s %6s  %s %s\n", got, took, t.pkg, t.name)
		return r.results.save(t, result{Outcome: got, Took: took, Commit: r.commit}, log)
	})
	cmd := command(ctx, goTest(s, tests))
	cmd.Env = append(os.Environ(), "WAYPOINT_TEST_BIN="+programs) // See test/harness/build.go.
	cmd.Env = append(cmd.Env, r.env...)
	cmd.Stdout, cmd.Stderr = b, b
	if err := cmd.Run(); err != nil {
		fmt.Fprintf(b, "\n%v\n", err)
	}
	left, err := b.end()
	return left, errors.Join(ctx.Err(), err)
}

func goTest(s *suite, tests []test) []string {
	var names, packages []string
	for _, t := range tests {
		names = append(names, t.name)
		if !slices.Contains(packages, module+t.pkg) {
			packages = append(packages, module+t.pkg)
		}
	}
	args := []string{"go", "test", "-json", "-vet=off", "-count=1", "-timeout=3h", "-tags=" + s.tags,
		"-run=^(" + strings.Join(names, "|") + ")$"}
	return slices.Concat(s.wrapper, args, s.flags, packages)
}

// command returns a command whose processes are all interrupted, as by Ctrl-C, when ctx ends.
func command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 30 * time.Second
	return cmd
}
