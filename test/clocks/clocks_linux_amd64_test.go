package clocks

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/need"
	"waypoint/test/must"
)

const year = 365 * 24 * time.Hour

// wantTime reads a time in seconds, which must be close to another.
func wantTime(t *testing.T, printed io.Reader, want time.Time) {
	t.Helper()
	var seconds int64
	_, err := fmt.Fscanln(printed, &seconds)
	must.NoError(t, err)
	if got := time.Unix(seconds, 0); got.Sub(want).Abs() > time.Hour {
		t.Errorf("the program's clock shows %s, want %s", got, want)
	}
}

func TestTheTimersOfADaemonFollow(t *testing.T) {
	need.Programs(t, "gcc")
	dir := t.TempDir()
	c := New(t, dir, "a")
	Build(t, dir, nil, "test/clocks/testdata/sleeper")
	c.SetAhead(t, -year, "a")
	sleeper := exec.CommandContext(t.Context(), filepath.Join(dir, "sleeper"), "server", "run")
	sleeper.Env = []string{Env + "=" + c.Offsets("a")}
	printed, err := sleeper.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, sleeper.Start())

	wantTime(t, printed, time.Now().Add(-year))
	c.Pass(t, 3*year)
	wantTime(t, printed, time.Now().Add(2*year))
	must.NoError(t, sleeper.Wait())
}

func TestOtherProgramsFollowByTheLibrary(t *testing.T) {
	need.Programs(t, "gcc")
	c := New(t, t.TempDir(), "a", "b")
	c.Pass(t, year)
	c.SetAhead(t, year, "b")
	for host, want := range map[string]time.Time{"a": c.Now(), "b": time.Now().Add(2 * year)} {
		date := exec.CommandContext(t.Context(), "date", "+%s")
		date.Env = []string{Env + "=" + c.Offsets(host), "LD_PRELOAD=" + c.Library(host)}
		wantTime(t, strings.NewReader(run(t, date)), want)
	}
}
