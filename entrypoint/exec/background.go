package exec

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"waypoint/internal/procgroup"
	"waypoint/internal/window"
)

const (
	// The pauses between looks at background processes double within these bounds.
	minBackgroundPoll, maxBackgroundPoll = 5 * time.Millisecond, time.Second
	// backgroundNoteAfter is how long a session waits for background processes before its output says so.
	backgroundNoteAfter = time.Second
)

// awaitBackground waits for the processes that the exited command has left behind. It returns false if the
// session is closed first.
func (s *session) awaitBackground(ctx context.Context) bool {
	note := time.After(backgroundNoteAfter)
	for pause := minBackgroundPoll; s.command.hasBackground(); pause = min(2*pause, maxBackgroundPoll) {
		select {
		case <-time.After(pause):
		case <-note:
			s.addNote(fmt.Sprintf(
				"the command has exited with code %d; waiting for the processes that it has left in the background",
				s.command.process.ExitCode))
		case <-s.command.closing:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// addNote adds a line to the command's standard error or terminal, unless the client has no room for it.
func (s *session) addNote(text string) {
	line := []byte("waypoint: " + text + "\n")
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &s.outputs[len(s.command.outputs)-1]
	if out.Buffered()+len(line) <= window.Size {
		out.Write(line)
		s.changed.Broadcast()
	}
}

// hasBackground reports whether processes are left in the Unix session of the exited command. Most of them are in
// its process group, which is quicker to check.
func (c *command) hasBackground() bool {
	return c.process.Group.Alive() || len(procgroup.Session(c.process.PID)) > 0
}

// endBackground ends all processes that the exited command has left in its Unix session. That includes other
// process groups, such as the one that the program "timeout" makes.
func (c *command) endBackground() {
	deadline := time.Now().Add(StopWait)
	c.signalOtherGroups(syscall.SIGTERM)
	c.cleanUp()
	for pause := minBackgroundPoll; c.hasBackground() && time.Now().Before(deadline); pause *= 2 {
		<-time.After(min(pause, time.Until(deadline)))
	}
	c.signalOtherGroups(syscall.SIGKILL)
}

// signalOtherGroups signals the processes of the command's Unix session that are not in its process group.
func (c *command) signalOtherGroups(sig syscall.Signal) {
	for _, pid := range procgroup.Session(c.process.PID) {
		group, err := syscall.Getpgid(pid)
		if err == nil && group != c.process.Group.ID {
			_ = syscall.Kill(pid, sig)
		}
	}
}
