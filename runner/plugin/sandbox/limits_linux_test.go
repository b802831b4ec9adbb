package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/rank"
	"waypoint/internal/subprocess"
	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// awaitRank returns a script that succeeds once its children have the score of builds.
func awaitRank() string {
	const script = `for i in $(seq 300); do [ $(cat /proc/self/oom_score_adj) -ge %d ] && exit; sleep 0.1; done; exit 1`
	return fmt.Sprintf(script, rank.Build.OOMScoreAdj())
}

func wantKilled(t *testing.T, err error) {
	t.Helper()
	if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "lack of memory") {
		t.Errorf("the error is %v", err)
	}
}

func TestCommandsAreRankedAndSayWhyTheyWereKilled(t *testing.T) {
	for _, app := range []plugin.App{{Dir: t.TempDir()}, confinedApp(t)} {
		wantSuccess(t, app, awaitRank())
		wantKilled(t, runScript(t.Context(), app, &wait.Buffer{}, "kill -9 $$"))
	}
}

func TestAKilledContainerIsNoInterruption(t *testing.T) {
	app := confinedApp(t)
	var output wait.Buffer
	ended := make(chan error, 1)
	go func() { ended <- runScript(t.Context(), app, &output, "sleep 600") }()
	wait.For(t, patience, "the command runs", func() bool { return strings.Contains(output.String(), "sleep") })
	dockerd.Docker(t, "kill", dockerd.Docker(t, "ps", "--latest", "--quiet", "--filter=label="+labelSandbox))
	wantKilled(t, <-ended)
	wait.For(t, patience, "the container is gone", func() bool { return !hasContainer(t, labelSandbox) })
}

func TestRootRanksStepsWithoutTheMachineService(t *testing.T) {
	if _, err := dockerd.Dir(); err != nil {
		t.Skip(err)
	}
	dockerd.Need(t)
	e, err := engine.Connect(t.Context())
	must.NoError(t, err)
	defer e.Close()
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM busybox\nRUN "+awaitRank()), 0o600))
	must.NoError(t, Build(t.Context(), e, plugin.App{}, subprocess.Command{
		Args:   []string{"docker", "build", "--no-cache", "--network=none", dir},
		Env:    map[string]string{"DOCKER_BUILDKIT": "1"},
		Output: t.Output(),
	}))
}

func TestOnlyAReasonFromTheTimeOfTheBuildCounts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "reason")
	must.NoError(t, os.WriteFile(file, []byte("the disk is full"), 0o600))
	if why := whyKilled(file, time.Now().Add(-time.Hour)); why != "because the disk is full" {
		t.Errorf("a build that ran then was killed %s", why)
	}
	if why := whyKilled(file, time.Now().Add(time.Hour)); strings.Contains(why, "disk") {
		t.Errorf("a later build was killed %s", why)
	}
}
