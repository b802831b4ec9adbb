// Package subprocess runs a configured command, such as a build or a hook. Each command
// gets its own process group, which is killed when the command exits, its context ends or this
// process does. The package must not know what the command is for.
package subprocess

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"waypoint/errs"
	"waypoint/internal/procgroup"
)

// grace is the time between SIGTERM and SIGKILL.
const grace = 5 * time.Second

// Command is a command to run.
type Command struct {
	Args   []string // not empty; the first is looked up in PATH
	Name   string   // for errors; default: Args
	Dir    string
	Env    map[string]string // added to Environ
	Output io.Writer         // stdout and stderr
	Errors io.Writer         // if set, it gets stderr instead of Output

	// Started, if set, is called once the command runs.
	Started func(pid int, group *procgroup.Group)
}

// Run runs the command and waits for it. When ctx ends, the command gets SIGTERM, followed by the processes that it
// leaves in its process group. The group is killed 5 s later. A nonzero exit code is an error.
func Run(ctx context.Context, c Command) error {
	if len(c.Args) == 0 {
		return errs.New(errs.Invalid, "the command is empty")
	}
	cmd := exec.CommandContext(ctx, c.Args[0], c.Args[1:]...)
	cmd.Dir = c.Dir
	cmd.Env = Environ(c.Env)
	if ctx.Value(publicKey{}) != nil {
		cmd.Env = PublicEnviron(c.Env)
	}
	cmd.Stdout, cmd.Stderr = c.Output, c.Output
	if c.Errors != nil {
		cmd.Stderr = c.Errors
	}
	group, err := newGroup()
	if err != nil {
		return errs.New(errs.Internal, "start %s: %w", c.Args[0], err)
	}
	defer group.end()
	cmd.SysProcAttr = group.attr()
	var stopping sync.WaitGroup
	cmd.Cancel = func() error {
		stopping.Go(func() { group.of(cmd.Process).End(grace) })
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = grace
	if err := cmd.Start(); err != nil {
		return errs.New(errs.Invalid, "start %s: %w", c.Args[0], err)
	}
	if c.Started != nil {
		c.Started(cmd.Process.Pid, group.of(cmd.Process))
	}
	err = cmd.Wait()
	stopping.Wait()
	group.of(cmd.Process).Signal(syscall.SIGKILL) // what the command has left running
	if ctx.Err() != nil {
		return errs.New(errs.Canceled, "%s: stopped: %w", c.Args[0], context.Cause(ctx))
	}
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil // exited with 0, but a process that it left behind kept its output open
	}
	if err != nil {
		return errs.New(errs.Invalid, "%s: %w", cmp.Or(c.Name, strings.Join(c.Args, " ")), err)
	}
	return nil
}

// Environ returns the environment of this process plus extra, without Waypoint's own
// variables, which may contain the user's token, and those with which systemd expects the
// state of this process.
func Environ(extra map[string]string) []string {
	var env []string
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		switch {
		case strings.HasPrefix(name, "WAYPOINT_"):
		case name == "NOTIFY_SOCKET", strings.HasPrefix(name, "WATCHDOG_"):
		default:
			env = append(env, entry)
		}
	}
	for name, value := range extra {
		env = append(env, name+"="+value)
	}
	return env
}
