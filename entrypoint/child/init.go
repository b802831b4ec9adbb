package child

import (
	"fmt"
	"syscall"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/internal/pid1"
)

// Init is PID 1 of the container, if the command is an init system that runs there instead of below this process. It
// starts only once, so a restart ends the container.
type Init interface {
	// Running returns what the command was started with, or nil if it has not been started.
	Running() *InitStart
	// Start starts the command with a configuration, which may be nil. The result says what it has really got.
	Start(config *entrypointpb.Config) (*InitStart, error)
	// Exit ends the container without a start of the command.
	Exit(code int)
	Signal(sig syscall.Signal)
	// Ended gets the exit code when the container is about to end.
	Ended() <-chan int
}

// InitOptions are set if the command is an init system that runs as PID 1.
type InitOptions struct {
	Init Init
	// Restarted says that the platform starts the container again after it has ended. Otherwise the command is never
	// restarted.
	Restarted bool
}

// InitStart is what an init system was started with.
type InitStart struct {
	Config *entrypointpb.Config // nil if it has none
	Port   uint32               // the value of PORT, or 0
}

// runInit is run for a command that is PID 1. It handles configurations and files alike, but neither signals nor the
// command's processes. It returns when the container is about to end.
func runInit(s *supervisor) Result {
	defer s.files.close(fileCloseWait)
	s.configs.cannotRestart = !s.cfg.Restarted
	s.setTimer(time.Until(s.cfg.ConfigDeadline))
	if start := s.cfg.Init.Running(); start != nil {
		s.logf("the entrypoint's sidecar has been started again, and the command has kept running")
		adoptInit(s, start)
	}
	restartBegun := false
	for s.phase != ended {
		select {
		case config := <-s.cfg.Configs:
			s.handleConfig(config)
		case grant := <-s.cfg.RestartGrants:
			s.handleRestartGrant(grant)
			restartBegun = restartBegun || s.phase == restarting
		case update := <-s.files.done:
			s.handleFilesWritten(update)
		case <-s.debounce.timer.C:
			s.applyLatest()
		case <-s.timer.C:
			handleInitTimeout(s)
		case code := <-s.cfg.Init.Ended():
			s.child = nil
			s.result = initResult(code, restartBegun, s.cfg.Stop)
			s.report(&entrypointpb.ChildState{Exited: true})
			return s.result
		}
	}
	s.cfg.Init.Exit(s.result.ExitCode) // The command will not be started.
	return s.result
}

// initResult says how an init system has ended. Nobody else sees the signals that it gets. But it does not end by
// itself unless something has failed, so an exit without a failure counts as asked for.
func initResult(code int, restartBegun bool, stop Stop) Result {
	if restartBegun {
		return Result{ExitCode: pid1.ExitForRestart, Signaled: true}
	}
	return Result{ExitCode: code, Signaled: code == 0 || stop.Ends(syscall.Signal(code-128))}
}

// launchInit is launch for an init system.
func launchInit(s *supervisor) {
	start, err := s.cfg.Init.Start(s.pending.settings.source)
	if err != nil {
		s.fallBack(fmt.Errorf("start %s: %w", s.cfg.Argv[0], explainStart(s.cfg.Argv[0], err)))
		return
	}
	adoptInit(s, start)
}

// adoptInit records that the init system runs.
func adoptInit(s *supervisor, start *InitStart) {
	s.timer.Stop()
	with := s.configs.base
	if start.Config != nil {
		if !s.configs.received() {
			s.configs.receive(start.Config) // An earlier sidecar has received it.
		}
		with, _ = s.configs.settingsOf(start.Config)
	}
	s.port = start.Port
	s.noteStart(&Process{PID: 1}, with)
	s.debounce.trigger() // PID 1 may have started without the latest configuration.
}

// restartInit asks the init system to shut down, so that the platform starts the container again.
func restartInit(s *supervisor) {
	s.cfg.Init.Signal(s.cfg.Stop.Signal)
	s.setTimer(s.cfg.Grace)
}

// explainMissingRestart says once for each configuration why an init system does not get it.
func explainMissingRestart(s *supervisor) {
	if s.configs.cannotRestart && s.configs.isOutdated() && s.configs.explained != s.configs.latest {
		s.configs.explained = s.configs.latest
		s.logf(`%s, but the init system cannot be restarted from inside its container: `+
			`run "waypoint up -force", or restart the container`, s.configs.restartReason())
	}
}

// handleInitTimeout is handleTimeout for an init system, which nothing inside its container can kill.
func handleInitTimeout(s *supervisor) {
	if s.phase != restarting {
		s.handleTimeout()
		return
	}
	s.logf("the init system did not exit within %s of signal %d (%s): set stop_signal to the signal that shuts it down",
		s.cfg.Grace, int(s.cfg.Stop.Signal), s.cfg.Stop.Signal)
	s.phase = running
	s.configs.cannotRestart = true
	s.reportConfig()
}
