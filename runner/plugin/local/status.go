package local

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// maxTail bounds what Status returns of a log, in bytes.
const maxTail = 2 << 10

// Status implements plugin.StatusReporter. An entrypoint that has exited is not started
// again.
func (p *Platform) Status(_ context.Context, d *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	dir := p.dir(d.ID)
	rec, err := loadRecord(dir)
	if err != nil {
		return nil, errs.New(errs.Internal, "read the processes in %s: %w", dir, err)
	}
	list := make([]plugin.InstanceStatus, len(rec.Processes))
	for i, proc := range rec.Processes {
		list[i] = plugin.InstanceStatus{Name: fmt.Sprintf("%d", i+1), State: plugin.InstanceReady}
		if !proc.alive() {
			list[i].State = plugin.InstanceFailed
			list[i].Reason = p.describeExit(proc.PID)
			list[i].Completed = p.hasSucceeded(proc.PID)
			list[i].Output = tail(logPath(dir, i), maxTail)
		}
	}
	return list, nil
}

// tail returns the complete lines in the last limit bytes of a file.
func tail(path string, limit int64) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return ""
	}
	text := make([]byte, min(size, limit))
	n, err := f.ReadAt(text, max(0, size-limit))
	if err != nil && err != io.EOF {
		return ""
	}
	lines := string(text[:n])
	if size > limit {
		_, lines, _ = strings.Cut(lines, "\n")
	}
	return lines
}

// running is the status of a child that has not exited.
const running = ^syscall.WaitStatus(0)

// track registers a child of this process.
func (p *Platform) track(pid int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.children[pid] = running
	p.reapLater()
}

// reapEvery is how often an idle runner looks for children that have ended.
const reapEvery = 2 * time.Second

// reapLater calls reap from time to time until no child is running. The operation that stops a child may use another
// Platform value, which cannot reap the child. Without reapLater, the child would stay a zombie. The caller holds mu.
func (p *Platform) reapLater() {
	if p.reaping {
		return
	}
	p.reaping = true
	time.AfterFunc(reapEvery, func() {
		p.reap()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reaping = false
		for _, status := range p.children {
			if status == running {
				p.reapLater()
				return
			}
		}
	})
}

// forget removes the exit status of processes that are no longer recorded.
func (p *Platform) forget(processes []process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, proc := range processes {
		delete(p.children, proc.PID)
	}
}

// describeExit says how a process has ended. The caller has found that the process is not alive.
func (p *Platform) describeExit(pid int) string {
	p.reap() // The process may have ended since the last call of reap.
	p.mu.Lock()
	defer p.mu.Unlock()
	status, ok := p.children[pid]
	switch {
	case !ok || status == running:
		return "ended"
	case status.Signaled():
		return fmt.Sprintf("was killed by signal %q", status.Signal())
	default:
		return fmt.Sprintf("exited with code %d", status.ExitStatus())
	}
}

// hasSucceeded reports whether a process that has been reaped has exited with code 0.
func (p *Platform) hasSucceeded(pid int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	status, ok := p.children[pid]
	return ok && status != running && status.Exited() && status.ExitStatus() == 0
}

// reap collects the exit status of children. Instances outlive the operation that
// started them, so no goroutine waits for them. Whoever needs a status calls reap instead.
func (p *Platform) reap() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for pid, last := range p.children {
		if last != running {
			continue
		}
		var status syscall.WaitStatus
		if got, err := syscall.Wait4(pid, &status, syscall.WNOHANG, nil); got == pid {
			p.children[pid] = status
		} else if err == syscall.ECHILD {
			delete(p.children, pid)
		}
	}
}
