package entrypoint

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/entrypoint/child"
	"waypoint/entrypoint/sidecar"
	"waypoint/entrypoint/uplink"
	"waypoint/internal/environ"
	"waypoint/internal/pid1"
)

const (
	// sidecarMargin is how much longer than the sidecar PID 1 waits for the configuration. It is more than the
	// sidecar's shortest wait for files.
	sidecarMargin = 350 * time.Millisecond
	// The last output of an init system is complete after initOutputIdle without any, or after initOutputLimit. Its
	// pipes never close, and the sidecar is about to be killed.
	initOutputIdle  = 25 * time.Millisecond
	initOutputLimit = 300 * time.Millisecond
)

// InitOptions are about a command that is an init system.
type InitOptions struct {
	Yield     *bool // whether the command becomes PID 1; nil: if it is an init system that needs to
	Restarted bool  // the platform starts the container again whenever it has ended

	sidecar *sidecar.Sidecar // set in the process that runs beside the init system
}

// forChild returns what the supervisor needs to know.
func (o InitOptions) forChild() child.InitOptions {
	if o.sidecar == nil {
		return child.InitOptions{}
	}
	return child.InitOptions{Init: o.sidecar, Restarted: o.Restarted}
}

// readInitOptions sets the options about init systems.
func (c *Config) readInitOptions(environ []string) {
	if child.Getenv(environ, EnvYield) != "" {
		c.Init.Yield = new(c.flag(environ, EnvYield, false))
	}
	c.Init.Restarted = child.Getenv(environ, "KUBERNETES_SERVICE_HOST") != "" // The default of pods is "Always".
	if child.Getenv(environ, EnvRestarted) != "" {
		c.Init.Restarted = c.flag(environ, EnvRestarted, false)
	}
}

// yieldToInit replaces this process by the command, if the command is an init system that needs our place as PID 1.
// The entrypoint's work then goes on in a sidecar. If yieldToInit returns with done set, the process must exit.
func yieldToInit(cfg Config) (code int, done bool) {
	if os.Getpid() != 1 {
		return 0, false
	}
	dir, _ := os.Getwd() // after an error, only absolute names are found
	name := pid1.Command{Argv: cfg.Argv, Path: child.Getenv(cfg.Env, "PATH"), Dir: dir, Read: pid1.ReadLocal}.Init()
	yields := name != ""
	if cfg.Init.Yield != nil {
		yields = *cfg.Init.Yield
	}
	if !yields {
		return 0, false
	}
	var err error
	up := connect(cfg, newLogger(cfg.Stderr))
	switch {
	case up != nil:
		up.Close() // It has only shown that a sidecar can try to connect.
		code, err = sidecar.Yield(cfg.forYield(name))
	case cfg.RequireConfig && !cfg.Disable:
		return 0, false // The command will never start, and Run says why.
	default:
		err = sidecar.Exec(cfg.Argv, cfg.Env)
		code = child.ExitCodeOf(err)
	}
	if err != nil {
		fmt.Fprintln(cfg.Stderr, "waypoint-entrypoint:", err)
	}
	return code, true
}

// forYield returns how PID 1 becomes the init system with this name, which is "" if the init system is unknown.
func (c Config) forYield(name string) sidecar.Config {
	mayNeedSetuid := os.Geteuid() != 0 && (name == pid1.S6Overlay || name == "")
	return sidecar.Config{
		Argv:          c.Argv,
		Env:           c.Env,
		Token:         c.Token,
		Started:       c.Started,
		ChoosePort:    !c.Network.NoPort,
		Deadline:      c.Started.Add(c.ConfigWait + sidecarMargin),
		RequireConfig: c.RequireConfig,
		Stop:          c.Stop,
		Restarted:     c.Init.Restarted,
		Trace:         !mayNeedSetuid,
	}
}

// runMonitor is the process that keeps the sidecar running.
func runMonitor(argv []string) error {
	environ.Hide(EnvToken)
	return sidecar.Monitor(argv)
}

// runSidecar is the entrypoint beside an init system.
func runSidecar(ctx context.Context, argv []string) error {
	environ.Hide(EnvToken)
	joined, err := sidecar.Join()
	if err != nil {
		return err
	}
	cfg, err := DefaultConfig().FromEnviron(argv, append(os.Environ(), EnvToken+"="+joined.Token))
	if err != nil {
		return err
	}
	cfg.Started = joined.Started
	cfg.Init.sidecar = joined
	cfg.Network.Ports.BelowInit = true
	cfg.Network.Ports.Running = joined.Running() != nil
	Run(ctx, cfg) // The exit status of the container is that of the init system.
	return nil
}

// captureOutput makes the command's output go to the cluster too. The function that it returns waits for the rest of
// the output after the command has ended.
func captureOutput(cfg Config, supervised *child.Config, up *uplink.Uplink, logger hclog.Logger) (finish func()) {
	if init := cfg.Init.sidecar; init != nil {
		outputs := uplink.ReadOutputs(up.Log, init.Stdout, init.Stderr, cfg.Stdout, cfg.Stderr)
		return func() { outputs.Finish(initOutputIdle, initOutputLimit, nil, nil) }
	}
	outputs, err := uplink.OpenOutputs(up.Log, cfg.Stdout, cfg.Stderr, cfg.RotateBytes)
	if err != nil {
		logger.Error("the output of the command is not sent to the cluster", "cause", err)
		return func() {}
	}
	supervised.Stdout, supervised.Stderr = outputs.Stdout, outputs.Stderr
	return func() { outputs.Finish(cfg.Flush, cfg.Stop.Grace, supervised.Signals, supervised.Ends) }
}
