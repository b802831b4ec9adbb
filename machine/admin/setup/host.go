package setup

import (
	"context"
	"fmt"
	"time"

	"waypoint/machine/admin/ssh"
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

// Host is a machine that ssh reaches. Its methods must not be called concurrently. Their errors do not name it.
type Host struct {
	Conn   *ssh.Conn
	System *System

	staged *staged // It is nil if Close need not remove stageDir.
}

// Connect connects to a machine and inspects it. It changes nothing. The caller closes the host.
func Connect(ctx context.Context, cfg ssh.Config, destination string) (*Host, error) {
	conn, err := ssh.Dial(ctx, cfg, destination)
	if err != nil {
		return nil, err
	}
	h := &Host{Conn: conn}
	if err := h.Inspect(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return h, nil
}

// Inspect updates h.System.
func (h *Host) Inspect(ctx context.Context) error {
	output, err := h.Conn.Run(ctx, inspectScript, serverConfig, runnerConfig, runnerEnv, serviceEnv, firstStartEnv)
	if err != nil {
		return fmt.Errorf("inspect the machine: %w", err)
	}
	system, err := parseSystem(output)
	if err != nil {
		return err
	}
	output, err = h.Conn.Run(ctx, inspectDataScript, system.DataDir)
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
		_, _ = h.Conn.Run(ctx, `rm -rf "$1"`, stageDir) // The next Stage removes what is left.
	}
	h.Conn.Close()
}

// program returns the path of the newest waypoint on the machine.
func (h *Host) program() string {
	if h.staged != nil && h.staged.build != nil {
		return stageDir + "/bin/waypoint"
	}
	return h.System.Program
}

// fileFunctions are shell functions that replace files atomically, also across a loss of power.
const fileFunctions = `
# write MODE GROUP PATH TEXT
write() {
	mkdir -p "${3%/*}"
	rm -f "$3.new"
	(umask 077 && printf %s "$4" >"$3.new")
	chgrp "$2" "$3.new"
	chmod "$1" "$3.new"
	sync "$3.new"
	mv -f "$3.new" "$3"
}
# rewrite PATH TEXT keeps the file's owner and mode.
rewrite() {
	cp -p "$1" "$1.new"
	printf %s "$2" >"$1.new"
	sync "$1.new"
	mv -f "$1.new" "$1"
}
# launch start|restart UNIT enables a unit, and waits until it is ready.
launch() {
	systemctl enable --quiet "$2"
	systemctl reset-failed "$2" 2>/dev/null || true
	timeout 90 systemctl "$1" "$2" 2>/dev/null && return
	echo "$2 is not ready; the end of \"journalctl -u $2\" is:" >&2
	journalctl --quiet --no-pager -o cat -n 10 -u "$2" >&2
	return 1
}
`
