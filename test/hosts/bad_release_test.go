//go:build hosts

package hosts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
	"waypoint/version"
)

// The faults of made-up releases. Each is also the commit that its programs print.
const (
	doesNotStart     = "does-not-start"
	crashesAsLeader  = "crashes-as-leader"
	failsVisitors    = "fails-visitors"
	doesNotReplicate = "does-not-replicate"
	failsJobs        = "fails-jobs"
)

// TestBadReleasesAreUndone upgrades three machines with visitors from the previous release to each made-up one.
func TestBadReleasesAreUndone(t *testing.T) {
	previous := version.Build().GetPrevious()
	l := startWith(t, previous)
	l.Deploy()
	live := deployNotes(l, "notes", "", "")
	l.Use(Programs())

	for _, bad := range []struct{ fault, reason string }{
		{doesNotStart, "waypoint-server has not started"},
		{failsVisitors, "it answers with status 500"},
		{failsJobs, "its runner does not get through a job"},
		{crashesAsLeader, "has stopped and started again"},
		{doesNotReplicate, "cop(y|ies)"},
	} {
		from := "-from=" + badRelease(t, bad.fault)
		stop, verify := l.Visit(), visitAll(l, live)
		began := time.Now()
		printed := refused(t, l, "machine", "upgrade", from, approve)
		t.Logf("%s: the command has taken %s", bad.fault, time.Since(began).Round(time.Second))

		if !regexp.MustCompile(`(?s)has failed on \w: .*` + bad.reason + `.*The upgrade was undone`).MatchString(printed) {
			t.Errorf("%s: want the upgrade to be undone because of %q", bad.fault, bad.reason)
		}
		wantRelease(l, previous)
		verify()
		// Only a visitor who looks the name up in the moment of the server's start may meet the fault.
		if count := stop(); count.Lost > 0 || count.FailedReads > count.Reads/100 {
			t.Errorf("%s: visitors have noticed: %s", bad.fault, count)
		}
		awaitVolumes(l, live.project, isWhole)
	}
}

// injection is a statement that a made-up release runs at the beginning of a function.
type injection struct{ file, function, fault, statement string }

func injections() []injection {
	return []injection{
		{"agent/agent.go", "func New(", doesNotStart, "crash()"},
		{"agent/leader/jobs/jobs.go", "func (j *Jobs) Run(", crashesAsLeader, "crash()"},
		{"agent/edge/proxy.go", "func (e *Edge) serve(", failsVisitors, "w.WriteHeader(500); return"},
		{"machine/copies/server.go", "func (s server) Receive(", doesNotReplicate, "return errMadeUp"},
		{"runner/kinds.go", "func (o *operation) run(", failsJobs, "return errMadeUp"},
	}
}

// injectedHelpers is added to the package of each injection.
const injectedHelpers = `package %s

import ("errors"; "os"; "waypoint/version")

var errMadeUp = errors.New("a made-up fault")

func crash() { os.Exit(2) }

func hasFault(name string) bool { return version.Commit == name }
`

// badRelease returns a folder with this source's programs, which have a fault. With any other name they have none.
// The faults are in an overlay, so the product has no trace of them, and all releases share their compiled packages.
func badRelease(t *testing.T, fault string) string {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	must.NoError(t, err)

	replaced := map[string]string{}
	replace := func(path, text string) {
		replaced[path] = filepath.Join(dir, fmt.Sprint(len(replaced), ".overlay"))
		must.NoError(t, os.WriteFile(replaced[path], []byte(text), 0o600))
	}
	for _, in := range injections() {
		path := filepath.Join(root, in.file)
		source, err := os.ReadFile(path)
		must.NoError(t, err)
		before, rest, _ := strings.Cut(string(source), "\n"+in.function)
		signature, body, found := strings.Cut(rest, "{\n")
		if !found {
			t.Fatalf("%s has no %s...): adapt this test", in.file, in.function)
		}

		replace(path, fmt.Sprintf("%s\n%s%s{\nif hasFault(%q) { %s }\n%s", before, in.function, signature, in.fault, in.statement, body))
		replace(filepath.Join(filepath.Dir(path), "made_up.go"), fmt.Sprintf(injectedHelpers, filepath.Base(filepath.Dir(path))))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replaced})
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))

	programs := filepath.Join(dir, "programs")
	must.NoError(t, os.CopyFS(programs, os.DirFS(Programs())))
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-overlay="+filepath.Join(dir, "overlay.json"),
		"-ldflags=-s -w -X waypoint/version.Commit="+fault, "-o", programs+"/", "waypoint/cmd/waypoint")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err = Output(build)
	must.NoError(t, err)
	return programs
}
