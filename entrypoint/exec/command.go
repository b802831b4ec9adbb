package exec

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/api/execpb"
	"waypoint/entrypoint/child"
	"waypoint/internal/procgroup"
	"waypoint/internal/task"
	"waypoint/internal/terminal"
)

// StopWait is how long a command may take to end when its session does. Then it is killed.
const StopWait = 5 * time.Second

const (
	endOfTransmission = 4 // the character that a terminal takes as end of file

	// After the command has exited its output ends when nothing comes for
	// outputQuiet. If other processes keep writing, it ends after outputMax, plus
	// maxLateOutput bytes: what is still in a pipe may come from the command.
	outputQuiet   = 100 * time.Millisecond
	outputMax     = 10 * time.Second
	outputClosed  = time.Second // instead of outputMax, once the client has closed the session
	maxLateOutput = 1 << 20
)

// command is the command of one session, with our ends of its standard streams.
type command struct {
	reaper    *child.Reaper
	process   *child.Process
	terminal  *os.File // our side of the command's terminal; nil if the command has no terminal
	stdin     *os.File // nil if the command gets no input
	outputs   []*output
	closeOnce sync.Once
	closing   chan struct{} // one slot: the client has asked for the end
}

// output is standard output, standard error, or a terminal.
type output struct {
	file     *os.File
	deadline atomic.Pointer[time.Time] // when the output ends at the latest; nil while the command runs
}

// openFiles opens the command's standard streams and keeps our ends.
func (c *command) openFiles(open *execpb.Open) (files []*os.File, err error) {
	if open.GetTty() {
		controller, tty, err := terminal.Open()
		if err != nil {
			return nil, err
		}
		if size := open.GetSize(); size.GetRows() > 0 && size.GetColumns() > 0 {
			_ = terminal.Resize(controller, size.GetRows(), size.GetColumns())
		}
		c.terminal, c.stdin = controller, controller
		c.outputs = []*output{{file: controller}}
		return []*os.File{tty, tty, tty}, nil
	}
	files = make([]*os.File, 3)
	if open.GetStdin() {
		files[0], c.stdin, err = os.Pipe()
	} else {
		files[0], err = os.Open(os.DevNull)
	}
	for i := 1; i < 3 && err == nil; i++ {
		out := &output{}
		out.file, files[i], err = os.Pipe()
		c.outputs = append(c.outputs, out)
	}
	return files, err
}

// close closes our ends of the standard streams.
func (c *command) close() {
	c.closeOnce.Do(func() {
		closeAll(c.stdin)
		for _, out := range c.outputs {
			if out.file != c.stdin {
				closeAll(out.file)
			}
		}
	})
}

// stop ends the command and waits until it has exited. On a terminal everything
// in its session gets a hangup: the jobs of a shell are in process groups
// of their own.
func (c *command) stop() {
	select {
	case <-c.process.Exited:
		return
	default:
	}
	if c.terminal != nil {
		// The kernel signals only the session's leader, and not every shell
		// forwards that to its jobs.
		c.hangUpJobs()
		c.close()
	} else {
		c.reaper.Stop(c.process, syscall.SIGTERM)
	}
	select {
	case <-c.process.Exited:
	case <-time.After(StopWait):
		c.process.Group.Signal(syscall.SIGKILL)
		<-c.process.Exited
	}
}

// cleanUp ends what an exited command has left in its process group. The rest of the session of a
// terminal, such as the background jobs of a shell, gets a hangup.
func (c *command) cleanUp() {
	if c.terminal != nil {
		c.hangUpJobs()
	}
	c.process.Group.End(StopWait)
}

// hangUpJobs sends a hangup to everything in the session but its leader.
func (c *command) hangUpJobs() {
	for _, pid := range procgroup.Session(c.process.PID) {
		if pid != c.process.PID {
			_ = syscall.Kill(pid, syscall.SIGHUP)
			_ = syscall.Kill(pid, syscall.SIGCONT)
		}
	}
}

func (c *command) resize(size *execpb.WindowSize) {
	if c.terminal != nil {
		_ = terminal.Resize(c.terminal, size.GetRows(), size.GetColumns())
	}
}

// requestClose has the session end its command.
func (c *command) requestClose() {
	task.Wake(c.closing)
}

// signal sends a signal to the foreground of the command's terminal, or to the command if it has no terminal.
func (c *command) signal(number int32) {
	sig := syscall.Signal(number)
	if c.terminal != nil {
		if group, err := terminal.Foreground(c.terminal); err == nil && group > 1 {
			_ = syscall.Kill(-group, sig)
			return
		}
	}
	switch sig {
	case syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM:
		c.reaper.Stop(c.process, sig)
	default:
		c.reaper.Signal(c.process, sig)
	}
}

// limitOutput lets the output of an exited command end. Waiting for end of file
// is not enough, because a process outside of the command's group may keep a pipe
// open.
func (c *command) limitOutput(limit time.Duration) {
	deadline := time.Now().Add(limit)
	for _, out := range c.outputs {
		out.deadline.Store(&deadline)
		out.extend()
	}
}

// extend allows for outputQuiet until the next output, so that time spent waiting
// for a slow client does not count. It reports whether the deadline has passed.
func (o *output) extend() (late bool) {
	deadline := o.deadline.Load()
	if deadline == nil {
		return false
	}
	now := time.Now()
	next := now.Add(outputQuiet)
	if next.After(*deadline) {
		next = *deadline
	}
	_ = o.file.SetReadDeadline(next)
	return now.After(*deadline)
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		if f != nil {
			f.Close()
		}
	}
}
