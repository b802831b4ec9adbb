package daemon

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/command/cli"
	"waypoint/internal/sdnotify"
)

// process is an agent that runs until it is interrupted.
type process struct {
	run    func(context.Context) error
	ready  <-chan struct{}
	show   func() error  // tells the user that the agent is ready
	status func() string // the same in one line, for systemd
	reload func() error  // applies changed settings
	logger hclog.Logger
}

// serve runs the agent, reloads its settings on SIGHUP and keeps systemd informed. An
// interrupt is not an error.
func (p *process) serve(ctx context.Context, env *cli.Env) error {
	p.notify(env, sdnotify.Status("Connecting to the cluster"))
	defer context.AfterFunc(ctx, func() { p.notify(env, sdnotify.Stopping, sdnotify.Status("Leaving the cluster")) })()
	defer env.OnSignal(func(os.Signal) { p.reloadSettings(env) }, syscall.SIGHUP)()
	var watchdog <-chan time.Time
	if interval := sdnotify.Watchdog(env.Getenv); interval > 0 {
		ticker := time.NewTicker(interval / 2)
		defer ticker.Stop()
		watchdog = ticker.C
	}
	done := make(chan error, 1)
	go func() { done <- p.run(ctx) }()
	var showErr error
	for ready := p.ready; ; {
		select {
		case <-ready:
			ready, showErr = nil, p.showReady(env)
		case <-watchdog:
			p.notify(env, sdnotify.Alive)
		case err := <-done:
			if ready != nil && p.isReady() { // the first user token is only shown here
				showErr = p.showReady(env)
			}
			if errors.Is(context.Cause(ctx), cli.ErrInterrupted) && (err == nil || errors.Is(err, context.Canceled)) {
				return nil
			}
			return errors.Join(err, showErr)
		}
	}
}

func (p *process) showReady(env *cli.Env) error {
	defer p.notify(env, sdnotify.Ready, sdnotify.Status(p.status()))
	return p.show()
}

func (p *process) isReady() bool {
	select {
	case <-p.ready:
		return true
	default:
		return false
	}
}

func (p *process) notify(env *cli.Env, states ...string) {
	if err := sdnotify.Send(env.Getenv(sdnotify.Variable), states...); err != nil {
		p.logger.Warn("failed to report the state of this process", "error", err)
	}
}

// reloadSettings applies changed settings, or keeps all if one is invalid.
func (p *process) reloadSettings(env *cli.Env) {
	if p.isReady() { // before that, systemd would take the end of the reload for that of the start
		p.notify(env, sdnotify.Reloading())
		defer p.notify(env, sdnotify.Ready)
	}
	if err := p.reload(); err != nil {
		p.logger.Error("the configuration is invalid; all settings stay as they are", "error", err)
	}
}
