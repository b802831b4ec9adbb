package daemon

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/command/cli"
	"waypoint/internal/pace"
	"waypoint/internal/sdnotify"
	"waypoint/internal/task"
)

// process is a server, runner or machine service that runs until it is interrupted.
type process struct {
	run    func(context.Context) error
	ready  <-chan struct{} // closed when the daemon is ready
	show   func() error    // tells the user that the daemon is ready
	status func() string   // returns one line for systemd that says that the daemon is ready
	reload func() error    // reads the settings again, and applies the changes
	// check fails, or waits until its context ends, if the daemon hangs. It may be nil.
	check  func(context.Context) error
	logger hclog.Logger
}

// serve runs the daemon, reloads its settings on SIGHUP and keeps systemd informed. An interrupt is not an error.
func (p *process) serve(ctx context.Context, env *cli.Env) error {
	p.notify(env, sdnotify.Status("Connecting to the cluster"))
	cancelStopNotice := context.AfterFunc(ctx, func() {
		p.notify(env, sdnotify.Stopping, sdnotify.Status("Leaving the cluster"))
	})
	defer cancelStopNotice()
	stopReloading := env.OnSignal(func(os.Signal) { p.reloadSettings(env) }, syscall.SIGHUP)
	defer stopReloading()
	defer p.answerWatchdog(ctx, env)()
	done := make(chan error, 1)
	go func() { done <- p.run(ctx) }()
	var showErr error
	ready := p.ready // nil after the user has been told
	for {
		select {
		case <-ready:
			ready = nil
			showErr = p.showReady(env)
		case err := <-done:
			// A node that stops right after its first start must still say where the first user token is.
			if ready != nil && task.IsClosed(p.ready) {
				showErr = p.showReady(env)
			}
			interrupted := errors.Is(context.Cause(ctx), cli.ErrInterrupted)
			if interrupted && (err == nil || errors.Is(err, context.Canceled)) {
				return nil
			}
			return errors.Join(err, showErr)
		}
	}
}

// answerWatchdog tells systemd after each check that the daemon works, until the result is called.
func (p *process) answerWatchdog(ctx context.Context, env *cli.Env) (stop func()) {
	const checks = 4 // within the watchdog's interval, so that one slow check restarts nothing
	pause := sdnotify.Watchdog(env.Getenv) / checks
	if pause <= 0 {
		return func() {}
	}

	// Nobody waits for this goroutine, because a check may hang on the daemon's locks.
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	answer := func() {
		for range pace.Ticks(watching, pause) {
			if err := p.checkWithin(ctx, pause); err != nil {
				p.logger.Error("this process hangs, and systemd will restart it if that lasts", "error", err)
				continue
			}
			p.notify(env, sdnotify.Alive)
		}
	}
	task.Start(answer, func(err error) { p.logger.Error("failed to check this process", "error", err) })
	return stop
}

// checkWithin checks a daemon that is neither starting nor stopping. For those, systemd has other limits.
func (p *process) checkWithin(ctx context.Context, limit time.Duration) error {
	if p.check == nil || !task.IsClosed(p.ready) || ctx.Err() != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return p.check(ctx)
}

func (p *process) showReady(env *cli.Env) error {
	defer p.notify(env, sdnotify.Ready, sdnotify.Status(p.status()))
	return p.show()
}

func (p *process) notify(env *cli.Env, states ...string) {
	if err := sdnotify.Send(env.Getenv(sdnotify.Variable), states...); err != nil {
		p.logger.Warn("failed to report the state of this process", "error", err)
	}
}

// reloadSettings applies the changed settings. If any setting is invalid, all settings stay as they are.
func (p *process) reloadSettings(env *cli.Env) {
	// The end of a reload is reported as READY. During the start, systemd would take that for the end of the start.
	if task.IsClosed(p.ready) {
		p.notify(env, sdnotify.Reloading())
		defer p.notify(env, sdnotify.Ready)
	}
	if err := p.reload(); err != nil {
		p.logger.Error("the configuration is invalid; all settings stay as they are", "error", err)
	}
}
