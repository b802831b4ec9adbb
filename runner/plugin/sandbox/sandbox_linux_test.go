package sandbox

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/confined"
	"waypoint/internal/subprocess"
	"waypoint/internal/wait"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

const patience = time.Minute

func TestMain(m *testing.M) { os.Exit(dockerd.Main(m.Run)) }

func confinedApp(t *testing.T) plugin.App {
	dockerd.Need(t)
	dirs := &plugin.Sandbox{Files: t.TempDir(), Home: t.TempDir()}
	forbidden := []string{allowance.MachineAddresses, allowance.RunnerUser}
	return plugin.App{Project: "shop", Dir: dirs.Files, Sandbox: dirs, Forbidden: forbidden}
}

func runScript(ctx context.Context, app plugin.App, output *wait.Buffer, script string, args ...string) error {
	args = append([]string{"sh", "-exc", script, "sh"}, args...)
	env := map[string]string{"MODE": "a b"}
	return Run(ctx, app, subprocess.Command{Args: args, Name: "the script", Dir: app.Dir, Env: env, Output: output})
}

func wantSuccess(t *testing.T, app plugin.App, script string, args ...string) {
	t.Helper()
	var output wait.Buffer
	if err := runScript(t.Context(), app, &output, script, args...); err != nil {
		t.Fatalf("%v\n%s", err, output.String())
	}
}

func hasContainer(t *testing.T, label string) bool {
	return dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=label="+label) != ""
}

func TestOrdinaryCommandsWork(t *testing.T) {
	app := confinedApp(t)
	repository := t.TempDir()
	app.Sandbox.ReadOnly = []string{repository}
	checkOut := exec.Command("sh", "-ec", `git init -q
		git -c user.name=Ann -c user.email=ann@example.com commit -q --allow-empty -m first
		git worktree add --detach "$0"`, app.Dir)
	checkOut.Dir = repository
	must.NoError(t, checkOut.Run())
	wantSuccess(t, app, `printf 'made:\n\tgit log --format=%%s | awk 1 >made\n' >Makefile; make
		git status --short; whoami; mktemp; test "$MODE" = "a b"; test -s /etc/ssl/certs/ca-certificates.crt
		test ! -w "$1/.git/config"; touch ~/cache`, repository)
	wantSuccess(t, app, "test -e ~/cache")
	if made, err := os.ReadFile(filepath.Join(app.Dir, "made")); string(made) != "first\n" {
		t.Errorf("the command has made %q, %v", made, err)
	}
}

func TestACommandHasNothingOfTheRunner(t *testing.T) {
	app := confinedApp(t)
	t.Setenv("MAIL_PASSWORD", "secret")
	socket := strings.TrimPrefix(os.Getenv("DOCKER_HOST"), "unix://")
	wantSuccess(t, app, `for path; do test ! -e "$path"; done
		test -z "$MAIL_PASSWORD$DOCKER_HOST"; test ! -w /usr/bin; test ! -w /proc/1/fd/0
		grep 'CapBnd:.0*$' /proc/self/status; grep 'NoNewPrivs:.1' /proc/self/status`,
		t.TempDir(), socket, "/etc/shadow", "/etc/ssl/private")
}

func TestAFailureHasItsCodeAndLeavesNoProcess(t *testing.T) {
	var output wait.Buffer
	err := runScript(t.Context(), confinedApp(t), &output, "sleep 1000 & exit 7")
	if err == nil || err.Error() != "the script: exit status 7" || !strings.Contains(output.String(), "project allow") {
		t.Errorf("the command ends with %v\n%s", err, output.String())
	}
	if hasContainer(t, labelSandbox) {
		t.Error("the container is left")
	}
}

func TestCancelingEndsTheContainer(t *testing.T) {
	app := confinedApp(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var output wait.Buffer
	result := make(chan error, 1)
	go func() { result <- runScript(ctx, app, &output, "trap '>told' TERM; while :; do sleep 1 || :; done") }()
	wait.For(t, patience, "output", func() bool { return strings.Contains(output.String(), "+ sleep") })
	if !hasContainer(t, confined.Label) {
		t.Error("the container may reach the machines")
	}
	cancel()
	if err := <-result; !errs.Is(err, errs.Canceled) || hasContainer(t, labelSandbox) {
		t.Errorf("the command ends with %v, or its container is left", err)
	}
	_, err := os.Stat(filepath.Join(app.Dir, "told"))
	must.NoError(t, err)
}

func TestTheContainerEndsWithTheRunnersConnection(t *testing.T) {
	dockerd.Need(t)
	e, err := engine.Connect(t.Context())
	must.NoError(t, err)
	defer e.Close()
	b, err := start(t.Context(), e, map[string]string{}, nil)
	must.NoError(t, err)
	dockerd.Docker(t, "exec", "--detach", b.id, "sleep", "1000")
	b.input.Close()
	wait.For(t, patience, "the container's removal", func() bool { return !hasContainer(t, labelSandbox) })
}

func TestWithoutAnEngineOnlyAllowedCommandsRun(t *testing.T) {
	app := confinedApp(t)
	t.Setenv("DOCKER_HOST", "unix://"+filepath.Join(t.TempDir(), "none"))
	err := runScript(t.Context(), app, &wait.Buffer{}, ">ran")
	if err == nil || !strings.Contains(err.Error(), "project allow") {
		t.Errorf("the command ends with %v", err)
	}
	app.Forbidden = nil
	wantSuccess(t, app, "test ! -e ran")
}
