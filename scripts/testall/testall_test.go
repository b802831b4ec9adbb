package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/test/must"
)

// sample makes a module whose packages have these functions behind a tag, changes to it, and returns its tests.
func sample(t *testing.T, packages map[string][]string) (*runner, []test) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("CGO_ENABLED", "0")
	must.NoError(t, os.WriteFile("go.mod", []byte("module waypoint\ngo 1.26\n"), 0o600))
	const head = "//go:build long\n\npackage p\nimport (\"os\"; \"testing\"; \"time\")\nvar _, _ = os.Args, time.Now\n"
	for name, functions := range packages {
		must.NoError(t, os.Mkdir(name, 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(name, "long_test.go"), []byte(head+strings.Join(functions, "\n")), 0o600))
	}
	s := &suite{name: "long", tags: "long", prepare: []string{"true"}}
	tests, err := s.tests()
	must.NoError(t, err)
	return &runner{results: results{dir: "bin"}, commit: "c1", out: io.Discard}, tests
}

// wantOutcomes compares the outcomes of tests, in their order.
func wantOutcomes(t *testing.T, r *runner, tests []test, want ...outcome) {
	t.Helper()
	var got []outcome
	for _, one := range tests {
		got = append(got, r.results.of(one).Outcome)
	}
	if !slices.Equal(got, want) {
		r.results.printTable(t.Output(), tests, r.commit)
		t.Fatalf("want %v", want)
	}
}

func TestARunGoesOnAfterEachKindOfFailure(t *testing.T) {
	r, tests := sample(t, map[string][]string{
		"a": {`func TestDoesNotCompile(t *testing.T) { missing() }`},
		"b": {
			`func TestWaitsForTheOthers(t *testing.T) { t.Parallel() }`,
			`func TestFails(t *testing.T) { t.Run("part", func(t *testing.T) { t.Error("the reason") }) }`,
			`func TestExits(t *testing.T) { os.Exit(3) }`,
			`func TestSkips(t *testing.T) { t.SkipNow() }`,
		},
		"c": {`func TestLeaks(t *testing.T) {}`, `func TestMain(m *testing.M) { m.Run(); os.Exit(1) }`},
	})
	must.NoError(t, r.run(t.Context(), tests))

	wantOutcomes(t, r, tests, failed, passed, failed, failed, skipped, failed)
	for i, want := range map[int]string{0: "undefined: missing", 2: "the reason"} {
		if log, err := os.ReadFile(r.results.logOf(tests[i], 1)); !strings.Contains(string(log), want) {
			t.Errorf("the log of %s lacks %q: %v\n%s", tests[i].name, want, err, log)
		}
	}
	if r.results.printTable(io.Discard, []test{tests[1], tests[4]}, r.commit) {
		t.Error("a skipped test counts as passed")
	}
}

func TestEachTestOfALongSuiteHasTheWholeTimeout(t *testing.T) {
	r, tests := sample(t, map[string][]string{"a": {
		`var deadlines = map[time.Time]bool{}`,
		`func check(t *testing.T) { at, _ := t.Deadline(); if deadlines[at] { t.Fail() }; deadlines[at] = true }`,
		`func TestFirst(t *testing.T) { check(t) }`,
		`func TestSecond(t *testing.T) { check(t) }`,
	}})
	tests[0].suite.oneByOne = true
	must.NoError(t, r.run(t.Context(), tests))
	wantOutcomes(t, r, tests, passed, passed)
}

// cancelAt cancels a context when a text is written to it.
type cancelAt struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelAt) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.cancel()
	}
	return len(line), nil
}

func TestAStoppedRunIsContinued(t *testing.T) {
	r, tests := sample(t, map[string][]string{"a": {
		`var later = os.Getenv("LATER") != ""`,
		`func TestFailsAtFirst(t *testing.T) { if !later { t.Fail() } }`,
		`func TestPassesOnce(t *testing.T) { if later { t.Fail() } }`,
		`func TestHangsAtFirst(t *testing.T) { if !later { <-time.After(time.Minute) } }`,
	}})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r.out = cancelAt{"TestPassesOnce", cancel}
	if err := r.run(ctx, tests); !errors.Is(err, context.Canceled) {
		t.Fatalf("the stopped run has ended with %v", err)
	}
	wantOutcomes(t, r, tests, failed, passed, notRun)

	t.Setenv("LATER", "yes")
	r.commit = "c2"
	must.NoError(t, r.run(t.Context(), tests))
	var table strings.Builder
	allPassed := r.results.printTable(&table, tests, r.commit)
	for _, want := range []string{"in attempt 2", "3 passed, 0 failed", "other commits than c2: 1."} {
		if !allPassed || !strings.Contains(table.String(), want) {
			t.Errorf("want %q in a table that has passed:\n%s", want, &table)
		}
	}
}

func TestEachTagOfTheLintersHasItsTestsInASuite(t *testing.T) {
	t.Chdir("../..")
	tags, err := exec.Command("sed", "-n", "s/^lint_tags := //p", "GNUmakefile").Output()
	must.NoError(t, err)
	tagged, err := (&suite{tags: strings.TrimSpace(string(tags))}).tests()
	if len(tagged) == 0 {
		t.Fatalf("no test has the tags %s: %v", tags, err)
	}
	selected, err := selectTests(options{})
	must.NoError(t, err)
	for _, want := range tagged {
		if !slices.ContainsFunc(selected, func(got test) bool { return got.pkg == want.pkg && got.name == want.name }) {
			t.Errorf("no suite has %s of %s", want.name, want.pkg)
		}
	}
}
