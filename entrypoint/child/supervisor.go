// Package child starts an application's command, forwards signals to it,
// restarts it for a new configuration, and ends what it leaves in its process group. It also owns
// every wait of the process: nobody else may wait for a process, and whatever
// runs beside the child is started through Reaper.
//
// One loop makes all decisions and never blocks, so nothing outside can keep
// the child from starting or ending. The package must not know where
// configurations come from or where its log goes.
//
// Run starts the app within 5 s, whatever fails, unless a node says that the app sleeps.
package child

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
	"waypoint/internal/logonce"
	"waypoint/internal/terminal"
)

// EnvRequireConfig is the environment variable that sets Config.RequireConfig.
// Messages name it.
const EnvRequireConfig = "WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG"

// Config says what to run and how. All fields but those for messages of the cluster are
// needed.
type Config struct {
	Argv                  []string
	Env                   []string // the container's environment; the configuration is added to it
	Stdin, Stdout, Stderr *os.File // the child's standard streams

	RequireConfig  bool      // do not start the child without a configuration
	ConfigDeadline time.Time // without RequireConfig, the child starts without one at this time
	Stop
	Restart    Restart // what happens after the child has exited by itself
	ChoosePort bool    // the child gets a free port in PORT if it has none

	InitOptions
	Sleep SleepOptions

	Reaper        *Reaper
	Files         *files.Set
	Signals       <-chan os.Signal            // see CatchSignals
	Configs       <-chan *entrypointpb.Config // one slot with the newest configuration; nil if none will come
	RestartGrants <-chan *entrypointpb.Restart

	// CanDrainRequests reports whether a node will announce on RequestsDrained that a stopping child has no more
	// requests.
	CanDrainRequests func() bool
	RequestsDrained  <-chan struct{}

	Report func(*entrypointpb.ChildState) // must not block
	// BeforeStart gets the child's port before the child can do anything, which Report does not. It may be nil.
	BeforeStart func(port uint32)
	Log         func(message string) // must not block
}

// Result says how the child ended.
type Result struct {
	ExitCode int
	Signaled bool // somebody asked the entrypoint to end; the child did not exit by itself
}

// phase is what the supervisor waits for.
type phase int

const (
	waitingForConfig phase = iota // or until the child is to be started again
	writingFiles                  // before the child starts
	running
	restarting       // waits for the process group to end, then starts the child again
	asleep           // waits for the order to start the child again
	drainingRequests // the child runs until it has no more requests
	ending           // waits for the process group to end
	ended
)

// supervisor owns the child. All its fields belong to the loop in run.
type supervisor struct {
	cfg     Config
	phase   phase
	configs *configTracker
	files   *fileWriter
	logged  map[string]string // newest message of each subject, see logOnce
	child   *Process          // nil while no child runs
	paused  bool              // the child was last seen stopped, as by Ctrl-Z
	group   processGroup
	pending pendingStart
	sleep   sleeper
	starts  uint32 // how often a child has been started
	port    uint32 // the port of the newest child, or 0
	result  Result
	signal  syscall.Signal // the signal that the child gets once its requests are drained

	firstStartedAt time.Time     // when the first child was started
	startedAt      time.Time     // when the newest child was started
	restartPause   time.Duration // the pause before the last restart
	notBefore      time.Time     // when a child that has exited by itself may be started again

	timer    *time.Timer // fires when the current phase times out
	debounce debounce    // delays configuration changes, to handle several at once
}

// Run starts the child and returns when it and its process group have ended for
// good.
func Run(cfg Config) Result {
	if cfg.Init != nil {
		return runInit(newSupervisor(cfg))
	}
	return newSupervisor(cfg).run()
}

func newSupervisor(cfg Config) *supervisor {
	s := &supervisor{
		cfg:      cfg,
		configs:  newConfigTracker(cfg.Env),
		files:    newFileWriter(cfg.Files, cfg.Log),
		logged:   make(map[string]string),
		timer:    stoppedTimer(),
		debounce: debounce{timer: stoppedTimer()},
	}
	s.sleep.s = s
	return s
}

func (s *supervisor) run() Result {
	switch {
	case s.cfg.Configs != nil:
		s.setTimer(time.Until(s.cfg.ConfigDeadline))
	case !s.cfg.RequireConfig:
		s.start()
	}
	for s.phase != ended {
		select {
		case sig := <-s.cfg.Signals:
			s.handleSignal(sig.(syscall.Signal))
		case config := <-s.cfg.Configs:
			s.sleep.beforeConfig()
			s.handleConfig(config)
		case order := <-s.cfg.Sleep.Orders:
			s.sleep.handleOrder(order)
		case grant := <-s.cfg.RestartGrants:
			s.handleRestartGrant(grant)
		case <-s.cfg.RequestsDrained:
			s.handleRequestsDrained()
		case update := <-s.files.done:
			s.handleFilesWritten(update)
		case <-s.debounce.timer.C:
			s.applyLatest()
		case <-s.childExited():
			s.handleExit()
		case <-s.childPaused():
			s.handlePause()
		case <-s.cfg.Reaper.changed:
			s.group.restStopped = time.Time{}
			s.checkGroup()
		case <-s.timer.C:
			s.handleTimeout()
		}
	}
	s.files.close(fileCloseWait)
	if ownsForeground(s.cfg.Stdin, s.group.previous) {
		// For the next command of a script.
		_ = terminal.SetForeground(s.cfg.Stdin, syscall.Getpgrp())
	}
	return s.result
}

func (s *supervisor) childExited() <-chan struct{} {
	if s.child == nil {
		return nil
	}
	return s.child.Exited
}

func (s *supervisor) childPaused() <-chan struct{} {
	if s.child == nil {
		return nil
	}
	return s.child.paused
}

// report sends the child's state to the cluster.
func (s *supervisor) report(state *entrypointpb.ChildState) {
	if s.child != nil {
		state.Pid = uint32(s.child.PID)
	}
	state.Starts = s.starts
	state.Port = s.port
	state.ExitCode = int32(s.result.ExitCode)
	state.Stopping = s.result.Signaled
	s.cfg.Report(s.sleep.addTo(s.configs.addTo(state)))
}

// handleExit records the child's exit code and ends the rest of its process
// group.
func (s *supervisor) handleExit() {
	code := s.child.ExitCode
	s.child = nil
	s.result.ExitCode = code
	if s.phase == running {
		s.explainExit(code)
	}
	switch {
	case s.phase == running && s.restartAfter(code):
		s.phase = restarting
	case s.phase == running || s.phase == drainingRequests:
		s.phase = ending
	}
	s.group.beginGrace(s.cfg.Grace)
	s.report(&entrypointpb.ChildState{Exited: true, Restarting: s.phase == restarting})
	s.checkGroup()
}

func (s *supervisor) handleTimeout() {
	switch {
	case s.phase == restarting || s.phase == ending:
		s.checkGroup()
	case s.phase == drainingRequests:
		s.handleRequestsDrained()
	case s.phase == writingFiles || s.phase == running:
		s.handleFilesLate()
	case s.phase == asleep:
		s.sleep.checkContact()
	case s.phase != waitingForConfig:
	case s.configs.received() || s.starts > 0 || s.pending.retries > 0:
		s.start()
	case s.cfg.RequireConfig:
		s.logf("waiting for the configuration before starting the command, because %s is set", EnvRequireConfig)
	default:
		s.logf("no configuration received in time: starting the command without it")
		s.start()
	}
}

// handleSignal forwards a signal to the child. A signal that asks for the end also ends the entrypoint: the child
// then has its grace period, which a second such signal shortens.
func (s *supervisor) handleSignal(sig syscall.Signal) {
	if sig == syscall.SIGCONT {
		s.handleContinue()
	}
	ends := s.cfg.Ends(sig)
	switch {
	case s.phase == waitingForConfig || s.phase == writingFiles:
		if ends || sig == syscall.SIGQUIT || sig == syscall.SIGHUP {
			s.result = Result{ExitCode: 128 + int(sig), Signaled: true}
			s.phase = ended
		} else if sig == syscall.SIGTSTP && shellWaits() {
			stopSelf()
		}
	case s.phase == asleep:
		s.sleep.handleSignal(sig)
	case !ends:
		s.forward(sig)
	case s.phase == running:
		s.drainRequests(sig)
	case s.phase == drainingRequests:
		s.handleRequestsDrained()
	case s.phase == restarting: // the child was asked already
		s.phase = ending
		s.result.Signaled = true
	case s.phase == ending:
		if s.child != nil {
			s.cfg.Reaper.Stop(s.child, sig)
		}
		s.group.shortenGrace()
	}
}

// forward forwards a signal that does not ask for the end. The signals that a terminal sends to a whole process
// group go to the child's group.
func (s *supervisor) forward(sig syscall.Signal) {
	switch sig {
	case syscall.SIGQUIT, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGCONT:
		s.group.Signal(sig)
	default:
		if s.child != nil {
			s.cfg.Reaper.Signal(s.child, sig)
		}
	}
}

// handlePause stops the entrypoint too if a shell waits for it, so that the
// user gets the prompt back. The shell later continues us, and we the child. A
// child that has been asked to end is continued at once, or it could not react.
func (s *supervisor) handlePause() {
	s.paused = true
	switch {
	case s.phase != running:
		s.group.Signal(syscall.SIGCONT)
	case shellWaits():
		stopSelf()
	}
}

// handleContinue passes the terminal on to the child if the shell that
// continued us has put us into its foreground.
func (s *supervisor) handleContinue() {
	s.paused = false
	if s.group.Group != nil && ownsForeground(s.cfg.Stdin, 0) {
		_ = terminal.SetForeground(s.cfg.Stdin, s.group.ID)
	}
}

// ownsForeground reports whether the foreground of the terminal f is ours to
// give away: our process group or that of a previous child is in it.
func ownsForeground(f *os.File, previous int) bool {
	pgid, err := terminal.Foreground(f)
	return err == nil && (pgid == syscall.Getpgrp() || previous != 0 && pgid == previous)
}

func (s *supervisor) setTimer(d time.Duration) { s.timer.Reset(max(d, time.Millisecond)) }

func stoppedTimer() *time.Timer {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	return timer
}

func (s *supervisor) logf(format string, args ...any) { s.cfg.Log(fmt.Sprintf(format, args...)) }

// logOnce logs a message unless the newest one about the same subject had the
// same cause. Deleting the subject from s.logged allows the message again.
func (s *supervisor) logOnce(subject, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if cause := logonce.Cause(text); s.logged[subject] != cause {
		s.logged[subject] = cause
		s.cfg.Log(text)
	}
}
