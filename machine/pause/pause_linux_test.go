package pause

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/wait"
	"waypoint/machine/docker"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

func newPauser(t *testing.T, dir string) *Pauser {
	dockerd.Need(t)
	return New(docker.Engine{Host: os.Getenv("DOCKER_HOST")}, dir, hclog.NewNullLogger())
}

// startApp starts a container of a project that has the test's name.
func startApp(t *testing.T, workspace string, labels ...string) string {
	args := []string{"run", "--detach", "--network=none"}
	for _, label := range append(labels, "project="+t.Name(), "workspace="+workspace, "app=web", "deployment=D") {
		args = append(args, "--label=waypoint."+label)
	}
	id := dockerd.Docker(t, append(args, "busybox", "sleep", "600")...)
	t.Cleanup(func() { dockerd.Docker(t, "rm", "--force", id) })
	return id
}

func states(t *testing.T, ids ...string) string {
	printed := dockerd.Docker(t, append([]string{"inspect", "--format={{.State.Status}}"}, ids...)...)
	return strings.Join(strings.Fields(printed), " ")
}

func awaitStates(t *testing.T, want string, ids ...string) {
	t.Helper()
	wait.For(t, time.Minute, want, func() bool { return states(t, ids...) == want })
}

// during runs fn during a pause, and returns what Verify says. It repeats a pause that has reached the limit.
func during(t *testing.T, p *Pauser, fn func()) (err error) {
	wait.For(t, time.Minute, "a pause within the limit", func() bool {
		pause := p.Begin(t.Context(), t.Name(), "default")
		defer pause.Close()
		fn()
		err = pause.Verify(t.Context())
		return !errors.Is(err, errTooLong) && !errors.Is(err, context.DeadlineExceeded)
	})
	return err
}

func TestOnlyTheRunningAppsOfAWorkspaceArePausedAndResumed(t *testing.T) {
	p := newPauser(t, t.TempDir())
	all := []string{startApp(t, "default"), startApp(t, "default", "database=DB"), startApp(t, "staging"), startApp(t, "default")}
	dockerd.Docker(t, "pause", all[3])
	var got string
	must.NoError(t, during(t, p, func() { got = states(t, all...) }))
	if want := "paused running running paused"; got != want {
		t.Errorf("the containers were %s, want %s", got, want)
	}
	awaitStates(t, "running running running paused", all...)
}

func TestAnAppThatHasRunMeanwhileVoidsThePause(t *testing.T) {
	err := during(t, newPauser(t, t.TempDir()), func() { dockerd.Docker(t, "kill", startApp(t, "default")) })
	if err == nil || !strings.Contains(err.Error(), "app web started") {
		t.Errorf("the pause has ended with %v", err)
	}
}

func TestAPauseEndsByItself(t *testing.T) {
	p := newPauser(t, t.TempDir())
	id := startApp(t, "default")
	pause := p.Begin(t.Context(), t.Name(), "default")
	defer pause.Close()
	awaitStates(t, "running", id)
	if pause.Verify(t.Context()) == nil {
		t.Error("a pause that has ended by itself counts")
	}
}

func TestTheNextProcessResumesWhatTheLastOneHasPaused(t *testing.T) {
	dir, atCrash := t.TempDir(), ""
	p := newPauser(t, dir)
	own, foreign := startApp(t, "default"), startApp(t, "default")
	dockerd.Docker(t, "pause", foreign)
	must.NoError(t, during(t, p, func() {
		atCrash = t.TempDir()
		must.NoError(t, os.CopyFS(atCrash, os.DirFS(dir)))
	}))
	awaitStates(t, "running", own)
	dockerd.Docker(t, "pause", own)

	next := newPauser(t, atCrash)
	var running sync.WaitGroup
	running.Go(func() { _ = next.Run(t.Context()) })
	t.Cleanup(running.Wait)
	awaitStates(t, "running paused", own, foreign)
}
