package child

import "time"

// Restart says when a command is started again that has exited by itself.
type Restart int

// The values of Restart.
const (
	RestartNever Restart = iota
	RestartOnFailure
	RestartAlways
)

// The pause before a restart doubles, until the command has run for restartReset.
const (
	restartMin   = time.Second
	restartMax   = time.Minute
	restartReset = 5 * time.Minute
)

// restartAfter reports whether the command is started again after it has exited with code, and sets the pause before
// the restart.
func (s *supervisor) restartAfter(code int) bool {
	if s.cfg.Restart == RestartNever || s.cfg.Restart == RestartOnFailure && code == 0 {
		return false
	}
	if time.Since(s.startedAt) >= restartReset {
		s.restartPause = 0
	}
	s.restartPause = min(max(2*s.restartPause, restartMin), restartMax)
	s.notBefore = time.Now().Add(s.restartPause)
	s.logf("the command exited with code %d: starting it again in %s", code, s.restartPause)
	return true
}

// startAgain starts the next child, after a pause if the last one has exited by itself.
func (s *supervisor) startAgain() {
	if pause := time.Until(s.notBefore); pause > 0 {
		s.phase = waitingForConfig
		s.setTimer(pause)
		return
	}
	s.start()
}
