package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// eventsOf returns what "go test -json" prints for a module whose packages have this code.
func eventsOf(t *testing.T, packages map[string]string) []byte {
	t.Chdir(t.TempDir())
	t.Setenv("CGO_ENABLED", "0")
	must.NoError(t, os.WriteFile("go.mod", []byte("module m\ngo 1.26\n"), 0o600))
	const head = "package p\nimport (\"os\"; \"testing\")\nvar _ = os.Args\n"
	for name, code := range packages {
		must.NoError(t, os.Mkdir(name, 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(name, "p_test.go"), []byte(head+code), 0o600))
	}
	events, _ := exec.Command("go", "test", "-json", "-vet=off", "./...").Output() // The events tell of failures.
	return events
}

func summarize(t *testing.T, events []byte) (printed string, ok bool) {
	var out strings.Builder
	s := newSummary(&out, false)
	must.NoError(t, s.read(bytes.NewReader(events)))
	ok = s.printTotals()
	return out.String(), ok
}

func TestEachKindOfFailureIsShownAndCounted(t *testing.T) {
	printed, ok := summarize(t, eventsOf(t, map[string]string{
		"broken": `func TestA(t *testing.T) { missing() }`,
		"leaks":  `func TestMain(m *testing.M) { m.Run(); println("a leak"); os.Exit(1) }`,
		"mixed": `func TestPasses(t *testing.T) { t.Log("noise") }
			func TestSkips(t *testing.T) { t.SkipNow() }
			func TestFails(t *testing.T) { t.Run("part", func(t *testing.T) { t.Error("the reason") }) }
			func TestExits(t *testing.T) { os.Exit(3) }`,
	}))
	_, totals, _ := strings.Cut(printed, "FAILED:")
	if !strings.Contains(totals, "the reason") {
		t.Errorf("the totals lack the reason:\n%s", totals)
	}
	for _, want := range []string{"undefined: missing", "a leak", "m/mixed TestExits", "1 passed, 4 failed, 1 skipped"} {
		if !strings.Contains(printed, want) {
			t.Errorf("%q is missing in\n%s", want, printed)
		}
	}
	if ok || strings.Contains(printed, "noise") {
		t.Errorf("the run has succeeded, or shows the log of a test that has passed:\n%s", printed)
	}
}

func TestOnlyAWholeRunSucceeds(t *testing.T) {
	whole := eventsOf(t, map[string]string{"a": `func TestPasses(t *testing.T) {}`})
	if printed, ok := summarize(t, whole); !ok {
		t.Errorf("the run has failed:\n%s", printed)
	}
	cutShort := whole[:bytes.LastIndexByte(whole, '{')]
	for _, events := range [][]byte{nil, cutShort} {
		if _, ok := summarize(t, events); ok {
			t.Errorf("these events count as a success:\n%s", events)
		}
	}
}

func TestAPackageThatHasNotReportedFails(t *testing.T) {
	var out strings.Builder
	s := newSummary(&out, false)
	must.NoError(t, s.read(bytes.NewReader(eventsOf(t, map[string]string{"a": `func TestPasses(t *testing.T) {}`}))))
	s.expect([]string{"m/a", "m/b"})
	if s.printTotals() || !strings.Contains(out.String(), "FAILED: m/b") {
		t.Errorf("the summary is\n%s\nwant a failure of m/b", &out)
	}
}

func TestOnlyATestThatHasTimedOutIsRepeated(t *testing.T) {
	// failsOnce returns a test that runs these statements only the first time.
	failsOnce := func(statements string) string {
		return `func TestA(t *testing.T) { if os.Mkdir("ran", 0o700) == nil { ` + statements + " } }\n"
	}
	const timeout = `t.Fatal("timed out after 5s waiting for a leader")`
	for name, c := range map[string]struct{ code, want string }{
		"a timeout":    {failsOnce(timeout), "FLAKY: m/a TestA"},
		"two timeouts": {`func TestA(t *testing.T) { ` + timeout + ` }`, "FAILED: m/a TestA"},
		"other words":  {failsOnce(`t.Fatal("there are two primaries")`), "FAILED: m/a TestA"},
		"lost data":    {failsOnce(`t.Error("2 confirmed writes are missing"); ` + timeout), "FAILED: m/a TestA"},
		"a race":       {failsOnce(`println("WARNING: DATA RACE"); ` + timeout), "FAILED: m/a TestA"},
		"a panic":      {failsOnce(timeout) + `func TestB(t *testing.T) { panic("oh") }`, "FAILED: m/a TestA"},
		"a leak":       {failsOnce(timeout) + `func TestMain(m *testing.M) { m.Run(); println("a leak") }`, "FAILED: m/a TestA"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			s := newSummary(&out, false)
			must.NoError(t, s.read(bytes.NewReader(eventsOf(t, map[string]string{"a": c.code}))))
			s.repeatFailures("go test -json -vet=off -count=1")

			wantOK := strings.HasPrefix(c.want, "FLAKY")
			if ok := s.printTotals(); ok != wantOK || !strings.Contains(out.String(), c.want) {
				t.Errorf("success is %v after\n%s\nwant %v and %q", ok, &out, wantOK, c.want)
			}
		})
	}
}
