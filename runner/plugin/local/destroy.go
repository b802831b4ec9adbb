package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/pace"
	"waypoint/runner/plugin"
)

// Destroy stops the recorded processes of the deployment in parallel and removes its
// directory.
func (p *Platform) Destroy(ctx context.Context, req *plugin.DestroyRequest) error {
	if err := p.check(&req.Deployment); err != nil {
		return err
	}
	dir := p.dir(req.ID)
	rec, err := loadRecord(dir)
	if err != nil {
		return errs.New(errs.Internal, "read the processes in %s: %w", dir, err)
	}
	if err := p.stop(ctx, req.ID, rec, rec.Processes, req.Output); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(dir), os.RemoveAll(recordPath(dir))); err != nil {
		return errs.New(errs.Internal, "remove the deployment's files: %w", err)
	}
	return nil
}

// check returns an error if the deployment is in another state directory: it may be
// running, although this runner has no record of it. The path in the data is only
// compared, because it comes from another runner.
func (p *Platform) check(deployment *plugin.Deployment) error {
	if id := deployment.ID; id == "" || filepath.Base(id) != id {
		return errs.New(errs.Invalid, "invalid deployment ID %q", id)
	}
	var d data
	if err := json.Unmarshal(deployment.Data, &d); err != nil {
		return errs.New(errs.Internal, "decode the deployment's data: %w", err)
	}
	if d.StateDir != p.config.StateDir {
		return errs.New(errs.Conflict, "another user's runner deployed this to %s; use that runner (this one uses %s)",
			d.StateDir, p.config.StateDir)
	}
	return nil
}

// stop ends the given processes of a record. For those that have died already, such as entrypoints that were killed,
// it ends the processes that they have left running.
func (p *Platform) stop(ctx context.Context, id string, rec *record, processes []process, output io.Writer) error {
	boot, err := bootID()
	if err != nil {
		return errs.New(errs.Internal, "read this machine's boot ID: %w", err)
	}
	if rec.Boot != boot {
		return nil // No process has survived the reboot.
	}
	var running, killed []process
	for _, proc := range processes {
		switch {
		case proc.alive():
			running = append(running, proc)
		case proc.PID != 0: // A process without a pid was never started.
			killed = append(killed, proc)
		}
	}
	if err := p.end(ctx, running, rec.stopSignal(), output); err != nil {
		return err
	}
	for _, proc := range killed {
		for left := orphans(proc.PID, id); len(left) > 0; left = orphans(proc.PID, id) {
			if err := p.end(ctx, left, rec.stopSignal(), output); err != nil {
				return err
			}
		}
	}
	p.forget(processes)
	return nil
}

// end ends processes with a signal, or SIGKILL after the grace period.
func (p *Platform) end(ctx context.Context, processes []process, sig syscall.Signal, output io.Writer) error {
	var left []*handle
	for _, proc := range processes {
		if h := proc.open(); h != nil {
			defer h.close()
			left = append(left, h)
		}
	}
	if len(left) == 0 {
		return nil
	}
	fmt.Fprintf(output, "stopping %s\n", amount.Count(len(left), "instance"))
	for _, h := range left {
		if err := h.signal(sig); err != nil {
			return errs.New(errs.PermissionDenied, "stop pid %d: %w", h.pid, err)
		}
	}
	if err := p.awaitExit(ctx, left, p.config.Grace); !errs.Is(err, errs.Deadline) {
		return err
	}
	for _, h := range left {
		if h.alive() {
			fmt.Fprintf(output, "pid %d did not exit within %s, killing it\n", h.pid, p.config.Grace)
			h.killSession()
		}
	}
	return p.awaitExit(ctx, left, p.config.Grace)
}

// awaitExit waits until all processes have exited. After limit it returns
// errs.Deadline.
func (p *Platform) awaitExit(ctx context.Context, handles []*handle, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var left int
	for range pace.Attempts(limited, p.config.Poll) {
		p.reap()
		left = 0
		for _, h := range handles {
			if h.alive() {
				left++
			}
		}
		if left == 0 {
			return nil
		}
	}
	if ctx.Err() != nil {
		return errs.New(errs.Canceled, "wait for %d instances to exit: %w", left, context.Cause(ctx))
	}
	return errs.New(errs.Deadline, "%d instances did not exit within %s", left, limit)
}
