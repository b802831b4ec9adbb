package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/subprocess"
	"waypoint/internal/task"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// grace is the time between SIGTERM and the end of the container.
const grace = 5 * time.Second

// enterScript runs a command in the directory $1. The engine could enter the directory too, but would follow the job's
// links as root.
const enterScript = `cd "$1" && shift && exec "$@"`

// ErrStillRunning is in the error of Run if the job must not go on, because a process could change links between the
// check of a path and its use.
var ErrStillRunning = errors.New("its processes may still be running")

// Run is subprocess.Run for a command from a project file. If the app's job may not use the runner's user, the command
// runs in a container. None of its processes is left when Run returns nil.
func Run(ctx context.Context, app plugin.App, c subprocess.Command) error {
	if !app.Forbids(allowance.RunnerUser) {
		return runAsRunner(ctx, c)
	}
	name := cmp.Or(c.Name, strings.Join(c.Args, " "))
	startedAt := time.Now()
	code, err := runInContainer(ctx, app, c)
	switch {
	case ctx.Err() != nil:
		return errs.New(errs.Canceled, "%s: stopped: %w", name, context.Cause(ctx))
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case code == KilledCode:
		return Killed(fmt.Errorf("%s: exit status %d", name, code), startedAt)
	case code != 0:
		fmt.Fprintf(c.Output, "The command ran in a container, because %v\n", refusal(app))
		return errs.New(errs.Invalid, "%s: exit status %d", name, code)
	}
	return nil
}

// runAsRunner runs a command as a child of this process.
func runAsRunner(ctx context.Context, c subprocess.Command) error {
	startedAt := time.Now()
	c.Started = rankCommand
	err := subprocess.Run(ctx, c)
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	status, _ := exit.Sys().(syscall.WaitStatus)
	if status.Signal() == syscall.SIGKILL || exit.ExitCode() == KilledCode {
		return Killed(err, startedAt)
	}
	return err
}

func refusal(app plugin.App) error {
	return app.Refuse(allowance.RunnerUser, "the runner's user, files or Docker engine")
}

// runInContainer returns the command's exit code.
func runInContainer(ctx context.Context, app plugin.App, c subprocess.Command) (int, error) {
	refuse := func(cause error) error {
		return fmt.Errorf("this runner cannot run it in a container (%v), and %w", cause, refusal(app))
	}
	if app.Sandbox == nil {
		return 0, refuse(errors.New("the job has no copy of the project's files"))
	}
	e, err := engine.Connect(ctx)
	if err != nil {
		return 0, refuse(err)
	}
	defer e.Close()
	user, err := ownerOfFiles(ctx, e)
	if err != nil {
		return 0, refuse(err)
	}
	b, err := start(ctx, e, engine.WithConfinement(app, nil), jobMounts(app.Sandbox))
	if err != nil {
		return 0, refuse(err)
	}
	code, err := b.exec(ctx, user, c)
	if removeErr := b.remove(ctx); removeErr != nil {
		return code, errors.Join(err, fmt.Errorf("%w: %w", ErrStillRunning, removeErr))
	}
	return code, err
}

// ownerOfFiles returns the user of a container whose files belong to the runner's user.
func ownerOfFiles(ctx context.Context, e *engine.Engine) (string, error) {
	flavor, err := e.Flavor(ctx)
	switch {
	case err != nil:
		return "", err
	case runtime.GOOS != "linux" || flavor.Desktop || !e.Endpoint.IsSocket():
		return "", errors.New("its Docker engine does not run directly on its machine")
	case flavor.Rootless:
		return "0:0", nil
	}
	return fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()), nil
}

// jobMounts returns the mounts of the job's own directories. The project's files keep their path, because arguments
// and the results of builds contain it.
func jobMounts(dirs *plugin.Sandbox) []mount.Mount {
	mounts := []mount.Mount{bind(dirs.Files, dirs.Files), bind(dirs.Home, home)}
	for _, dir := range dirs.ReadOnly {
		mounts = append(mounts, engine.ReadOnly(bind(dir, dir)))
	}
	return mounts
}

// exec runs a command as a user. When ctx ends, the user's processes get SIGTERM, and some time to end.
func (b *box) exec(ctx context.Context, user string, c subprocess.Command) (int, error) {
	running, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	var stopping task.WaitGroup
	defer stopping.Wait()
	defer giveUp()
	stopping.Go(func() {
		select {
		case <-running.Done():
			return
		case <-ctx.Done():
		}
		defer giveUp()
		waiting, cancel := context.WithTimeout(running, grace)
		defer cancel()
		terminate := client.ExecCreateOptions{User: user, Cmd: []string{shell, "-c", "kill -TERM -1"}}
		_, _ = b.engine.Exec(waiting, b.id, terminate, io.Discard, io.Discard) // The removal ends them anyway.
		<-waiting.Done()
	})
	options := client.ExecCreateOptions{
		User: user,
		Env:  environment(c.Env),
		Cmd:  slices.Concat([]string{shell, "-c", enterScript, "sh", c.Dir}, c.Args),
	}
	stderr := c.Errors
	if stderr == nil {
		stderr = c.Output
	}
	code, err := b.engine.Exec(running, b.id, options, c.Output, stderr)
	if errdefs.IsNotFound(err) { // The engine removes a container that was killed, and forgets its commands.
		return KilledCode, nil
	}
	return code, err
}

// outsideVariables name directories of the runner's user. Without them, programs use the container's home and /tmp.
const outsideVariables = "TMPDIR XDG_CACHE_HOME XDG_RUNTIME_DIR GOPATH GOCACHE GOMODCACHE CARGO_HOME"

// environment returns the runner's variables that are no secrets and make sense in a container, and the extra ones.
func environment(extra map[string]string) []string {
	env := slices.DeleteFunc(subprocess.PublicEnviron(nil), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasPrefix(name, "DOCKER_") || slices.Contains(strings.Fields(outsideVariables), name)
	})
	// The last of several entries for a variable counts.
	env = append(env, "HOME="+home, "USER="+userName, "LOGNAME="+userName)
	for name, value := range extra {
		env = append(env, name+"="+value)
	}
	return env
}
