package local

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"waypoint/errs"
)

// gate is a shell script that delays an instance until its process is recorded: it waits for a line from a pipe.
// If the runner dies before it has written that line, the pipe closes and the process exits.
const gate = `read -r go && exec "$@" </dev/null`

// startMissing starts the instances that do not run.
func (p *Platform) startMissing(ctx context.Context, id string, rec *record, output io.Writer) error {
	boot, err := bootID()
	if err != nil {
		return errs.New(errs.Internal, "read this machine's boot ID: %w", err)
	}
	if rec.Boot != boot {
		// No process has survived the reboot.
		clear(rec.Processes)
		rec.Boot = boot
	}
	if rec.Suspended {
		rec.Suspended = false
		if err := rec.save(p.dir(id)); err != nil {
			return err
		}
	}
	for i, proc := range rec.Processes {
		if proc.alive() {
			continue
		}
		if err := ctx.Err(); err != nil {
			return errs.New(errs.Canceled, "start the instances: %w", context.Cause(ctx))
		}
		if err := rec.Launch.checkPort(); err != nil {
			return err
		}
		if err := p.start(id, rec, i); err != nil {
			return fmt.Errorf("start instance %d: %w", i+1, err)
		}
		fmt.Fprintf(output, "instance %d: pid %d\n", i+1, rec.Processes[i].PID)
	}
	return nil
}

// start starts the instance with index i of the record, and records it before it runs.
func (p *Platform) start(id string, rec *record, i int) error {
	output, err := openLog(p.dir(id), rec.Launch.Log, i)
	if err != nil {
		return err
	}
	defer output.Close()
	hold, release, err := os.Pipe()
	if err != nil {
		return err
	}
	defer hold.Close()
	defer release.Close()
	args := append([]string{"sh", "-c", gate, "sh", rec.Launch.Entrypoint}, rec.Launch.Command...)
	started, err := os.StartProcess("/bin/sh", args, &os.ProcAttr{
		Dir:   rec.Launch.Dir,
		Env:   rec.Launch.environ(),
		Files: []*os.File{hold, output, output},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return errs.New(errs.Invalid, "%w", err)
	}
	p.track(started.Pid)
	startedAt, err := startTime(started.Pid)
	if err != nil {
		return errs.New(errs.Internal, "read the start time of pid %d: %w", started.Pid, err)
	}
	rec.Processes[i] = process{PID: started.Pid, Start: startedAt}
	if err := started.Release(); err != nil {
		return err
	}
	if err := rec.save(p.dir(id)); err != nil {
		return err
	}
	_, err = release.WriteString("go\n")
	return err
}

// logPath returns the path of the log of the instance with index i.
func logPath(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("%d.log", i+1)) }

func openLog(dir, kind string, i int) (*os.File, error) {
	if kind == "none" {
		return os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	}
	return os.OpenFile(logPath(dir, i), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}
