package setup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"waypoint/machine/admin/scripts"
)

// The files of a machine.
const (
	serverConfig  = "/etc/waypoint/server.hcl"
	runnerConfig  = "/etc/waypoint/runner.hcl"
	runnerEnv     = "/etc/waypoint/runner.env"
	serviceEnv    = "/etc/waypoint/machine.env"
	firstStartEnv = "/etc/waypoint/first-start.env"
	// stageDir is on the file system to which programs are installed, so programs can run there, unlike in some /tmp.
	stageDir = "/usr/local/.waypoint-setup"
)

// cleanupTimeout limits what is done after an interrupt.
const cleanupTimeout = 5 * time.Second

// Shell runs scripts as root on one machine. Its methods are those of ssh.Conn.
type Shell interface {
	Pipe(ctx context.Context, stdin io.Reader, script string, args ...string) (string, error)
	HostName(ctx context.Context) (string, error)
	Close()
}

// Host is a machine that ssh reaches. Its methods must not be called concurrently. Their errors do not name it.
type Host struct {
	Shell  Shell
	System *System

	staged *staged // It is nil if Close need not remove stageDir.
}

// NewHost inspects the machine behind a shell, and changes nothing. The caller closes the host, which closes the shell.
// After an error, the shell is closed.
func NewHost(ctx context.Context, shell Shell) (*Host, error) {
	h := &Host{Shell: shell}
	if err := h.Inspect(ctx); err != nil {
		shell.Close()
		return nil, err
	}
	return h, nil
}

// Run runs the file of package scripts that has the given name, and returns its output.
func (h *Host) Run(ctx context.Context, script string, args ...string) (string, error) {
	return h.Shell.Pipe(ctx, strings.NewReader(""), scripts.Text(script), args...)
}

// Inspect updates h.System.
func (h *Host) Inspect(ctx context.Context) error {
	output, err := h.Run(ctx, "inspect.sh",
		serverConfig, runnerConfig, runnerEnv, serviceEnv, firstStartEnv, moveFile, volumeDirSetting)
	if err != nil {
		return fmt.Errorf("inspect the machine: %w", err)
	}
	system, err := parseSystem(output)
	if err != nil {
		return err
	}
	output, err = h.Run(ctx, "inspect-data.sh", system.DataDir)
	if err != nil {
		return fmt.Errorf("inspect %s: %w", system.DataDir, err)
	}
	system.parseData(output)
	h.System = system
	return nil
}

// Close removes what Stage has copied, and ends the connection. It also works after ctx has ended.
func (h *Host) Close(ctx context.Context) {
	if h.staged != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_, _ = h.Run(ctx, "remove-stage.sh", stageDir) // The next Stage removes what is left.
	}
	h.Shell.Close()
}

// program returns the path of the newest waypoint on the machine.
func (h *Host) program() string {
	if h.staged != nil && h.staged.build != nil {
		return stageDir + "/bin/waypoint"
	}
	return h.System.Program
}
