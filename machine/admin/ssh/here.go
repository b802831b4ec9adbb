package ssh

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// Here is the destination that stands for the machine of this process. Its scripts run without ssh.
const Here = "this machine"

func dialHere(ctx context.Context, cfg Config) (*Conn, error) {
	c := &Conn{cfg: cfg, destination: Here}
	if err := c.becomeRoot(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Conn) isHere() bool { return c.destination == Here }

// launch returns the command that runs the launcher on the machine.
func (c *Conn) launch(ctx context.Context) *exec.Cmd {
	if !c.isHere() {
		return c.command(ctx, "--", c.destination, c.sudo+launcher)
	}
	// "exit" keeps the shell from turning into sudo, which the user could not kill.
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", c.sudo+launcher+"; exit")
	cmd.Env = c.cfg.Environ
	cmd.Env = slices.DeleteFunc(cmd.Environ(), isWithheld)
	// As with ssh, neither Ctrl-C nor a closed console stops a script, which may be installing packages.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.WaitDelay = pipeDelay
	return cmd
}

// isWithheld reports whether scripts must not see a variable. DOCKER_HOST, for one, would lead them to another machine.
func isWithheld(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return name != "PATH" && name != "HOME" && !strings.HasSuffix(strings.ToLower(name), "_proxy")
}
