package child

import (
	"strings"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
)

const (
	debounceQuiet = 200 * time.Millisecond // changes are handled once none has come for this long
	debounceMax   = 2 * time.Second        // the longest delay if changes keep coming
)

// debounce delays the reaction to changes until no more of them come.
type debounce struct {
	timer *time.Timer // stopped while there is no change
	first time.Time   // when the oldest unhandled change came; zero if all changes are handled
}

// trigger starts the delay, or extends it up to its maximum.
func (d *debounce) trigger() {
	now := time.Now()
	if d.first.IsZero() {
		d.first = now
	}
	d.timer.Reset(max(0, min(debounceQuiet, debounceMax-now.Sub(d.first))))
}

func (d *debounce) stop() {
	d.timer.Stop()
	d.first = time.Time{}
}

// handleConfig receives a configuration. A child that waits for one is started;
// a running child is updated when no more changes come.
func (s *supervisor) handleConfig(config *entrypointpb.Config) {
	for _, name := range s.configs.receive(config) {
		s.logOnce("variable "+name,
			"skipping configuration variable %q: no environment can hold its name or value", name)
	}
	switch s.phase {
	case waitingForConfig, writingFiles:
		if config.GetCompleted() && s.starts == 0 {
			s.logf("not starting the command, because this version has run already")
			s.phase = ended
			return
		}
		s.start()
	case running:
		s.debounce.trigger()
	}
}

// applyLatest applies the latest configuration as the app's reload policy says:
// it asks for a restart, or signals the child when its files are written. It
// does nothing if nothing differs, as after most reconnections.
func (s *supervisor) applyLatest() {
	s.debounce.stop()
	if s.phase != running {
		return
	}
	if latest := s.configs.latest; s.configs.needsSignal() && !s.files.signalPending(latest) {
		if s.files.update(&fileUpdate{settings: latest, signal: true}) {
			s.setTimer(filesWaitRestart)
		} else {
			s.signalChild(latest)
		}
	}
	explainMissingRestart(s)
	s.reportConfig()
}

// signalChild sends the signal of settings whose files are written.
func (s *supervisor) signalChild(settings *settings) {
	s.configs.childSignaled(settings)
	if sig := settings.signal; sig > 0 {
		s.logf("configuration changed: sending signal %d (%s) to the command", int(sig), sig)
		if s.cfg.Init != nil {
			s.cfg.Init.Signal(sig)
		} else {
			s.cfg.Reaper.Signal(s.child, sig)
		}
	}
	s.reportConfig()
	if s.configs.needsSignal() {
		s.debounce.trigger() // another configuration came while the files were written
	}
}

// reportConfig reports which configuration the child has and waits for, if that
// has changed.
func (s *supervisor) reportConfig() {
	if !s.configs.changed() {
		return
	}
	queued := s.configs.reported.GetRestartWanted() != nil
	s.report(&entrypointpb.ChildState{})
	if !queued && s.configs.reported.GetRestartWanted() != nil {
		s.logf("%s: restart queued (rolling restart)", s.configs.restartReason())
	}
}

// handleRestartGrant restarts the child for the latest configuration, if the
// grant is for the running child and a restart is still needed. A hung child always needs one.
func (s *supervisor) handleRestartGrant(grant *entrypointpb.Restart) {
	select {
	case config := <-s.cfg.Configs:
		s.handleConfig(config) // it came before the grant
	default:
	}
	if s.phase != running || grant.GetStarts() != s.starts {
		return
	}

	switch {
	case grant.GetHung() && !s.configs.cannotRestart:
		s.logf("the app has answered neither health checks nor visitors for minutes: restarting the command")
	case s.configs.needsRestart():
		s.logf("%s: restarting the command", s.configs.restartReason())
	default:
		s.applyLatest()
		return
	}

	s.phase = restarting
	if s.cfg.Init != nil {
		restartInit(s)
		return
	}
	s.stop(s.cfg.Stop.Signal)
}

// logFileFailures logs each failure once, until its file has been fine in between.
func (s *supervisor) logFileFailures(failures []files.Failure) {
	failed := make(map[string]bool, len(failures))
	for _, f := range failures {
		subject := "file " + f.Path
		failed[subject] = true
		s.logOnce(subject, "configuration file: %v", f.Err)
	}
	for subject := range s.logged {
		if strings.HasPrefix(subject, "file ") && !failed[subject] {
			delete(s.logged, subject)
		}
	}
}
