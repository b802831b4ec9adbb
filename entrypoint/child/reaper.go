package child

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"

	"waypoint/internal/procgroup"
	"waypoint/internal/task"
)

// Reaper owns every wait of this process. Children and exec sessions are started
// through it and nobody else waits for a process, so no exit status gets lost.
// As PID 1 or as a subreaper it also reaps orphans.
type Reaper struct {
	startProcess StartFunc
	sigchld      chan os.Signal
	changed      chan struct{} // one slot: something was reaped

	mu       sync.Mutex
	started  map[int]*Process
	starting int                        // calls of startProcess in progress
	early    map[int]syscall.WaitStatus // statuses of unknown processes that were reaped while starting > 0
}

// StartFunc starts a process, as StartProcess does.
type StartFunc func(path string, argv []string, attr *os.ProcAttr) (pid int, err error)

// StartProcess is like os.StartProcess, but returns no handle: to make a handle, package os first starts another
// process to test the kernel. The environment is attr.Env, even if that is nil.
func StartProcess(path string, argv []string, attr *os.ProcAttr) (pid int, err error) {
	files := make([]uintptr, len(attr.Files))
	for i, f := range attr.Files {
		files[i] = f.Fd()
	}
	procAttr := &syscall.ProcAttr{Dir: attr.Dir, Env: attr.Env, Files: files, Sys: attr.Sys}
	pid, err = syscall.ForkExec(path, argv, procAttr)
	runtime.KeepAlive(attr) // the collector closes files
	if err != nil {
		return 0, &os.PathError{Op: "fork/exec", Path: path, Err: err}
	}
	return pid, nil
}

// Process is a process that a Reaper has started. It leads a process group.
type Process struct {
	PID      int
	Group    *procgroup.Group // the group that the process leads
	Exited   chan struct{}    // closed after ExitCode is set
	ExitCode int              // 128+n for signal n
	paused   chan struct{}    // one slot: it was stopped, as by Ctrl-Z
}

// NewReaper returns a reaper that works once Run is called.
func NewReaper(start StartFunc) *Reaper {
	r := &Reaper{
		startProcess: start,
		sigchld:      make(chan os.Signal, 1),
		changed:      make(chan struct{}, 1),
		started:      make(map[int]*Process),
		early:        make(map[int]syscall.WaitStatus),
	}
	signal.Notify(r.sigchld, syscall.SIGCHLD)
	return r
}

// Start starts a process. It can block forever, as on a network drive that
// hangs, but does not keep other processes from being reaped meanwhile.
func (r *Reaper) Start(path string, argv []string, attr *os.ProcAttr) (*Process, error) {
	r.mu.Lock()
	r.starting++
	r.mu.Unlock()
	var pid int
	err := task.Protect(func() (err error) {
		if pid, err = r.startProcess(path, argv, attr); err != nil {
			return explainStart(path, err)
		}
		return nil
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.starting--
	defer func() {
		if r.starting == 0 {
			clear(r.early)
		}
	}()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", argv[0], err)
	}
	p := &Process{
		PID:    pid,
		Group:  &procgroup.Group{ID: pid},
		Exited: make(chan struct{}),
		paused: make(chan struct{}, 1),
	}
	r.started[p.PID] = p
	r.recordEarly(p)
	return p, nil
}

// recordEarly records the status of a process that was reaped before its PID was
// known. If the process can still be waited for, the early status was that of an
// orphan that had the same PID before.
func (r *Reaper) recordEarly(p *Process) {
	status, ok := r.early[p.PID]
	if !ok {
		return
	}
	delete(r.early, p.PID)
	if status.Stopped() {
		r.record(p, status)
		return
	}
	var current syscall.WaitStatus
	pid, err := syscall.Wait4(p.PID, &current, syscall.WNOHANG, nil)
	switch {
	case err != nil:
		r.record(p, status)
	case pid == p.PID:
		r.record(p, current)
	}
}

func (r *Reaper) record(p *Process, status syscall.WaitStatus) {
	if status.Stopped() {
		task.Wake(p.paused)
		return
	}
	delete(r.started, p.PID)
	p.ExitCode = ExitCode(status)
	close(p.Exited)
}

// Run reaps processes until ctx ends.
func (r *Reaper) Run(ctx context.Context) {
	defer signal.Stop(r.sigchld)
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.sigchld:
			_ = task.Protect(func() error { r.reap(); return nil })
		}
	}
}

// reap collects every available status: one SIGCHLD can stand for many.
func (r *Reaper) reap() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || pid <= 0 {
			break
		}
		if p := r.started[pid]; p != nil {
			r.record(p, status)
		} else if r.starting > 0 {
			r.early[pid] = status
		}
	}
	task.Wake(r.changed)
}

// Stop asks p to end, unless it has exited; see procgroup.Group.
func (r *Reaper) Stop(p *Process, sig syscall.Signal) {
	r.whileRunning(p, func() { p.Group.Stop(sig) })
}

// Signal sends a signal to p alone, unless it has exited.
func (r *Reaper) Signal(p *Process, sig syscall.Signal) {
	r.whileRunning(p, func() { _ = syscall.Kill(p.PID, sig) })
}

// whileRunning calls fn unless p has exited. It holds the lock so that the PID cannot be reused meanwhile.
func (r *Reaper) whileRunning(p *Process, fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.started[p.PID] == p {
		fn()
	}
}

// ExitCode returns the exit code that a shell would show.
func ExitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
