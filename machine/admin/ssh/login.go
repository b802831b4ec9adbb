package ssh

import (
	"cmp"
	"context"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// Login returns a command that gives the user a shell on a machine, or lets that shell run the words of a command line.
// Unlike a script, it runs with the user's own rights. The caller connects its streams.
func Login(ctx context.Context, cfg Config, destination string, words []string) (*exec.Cmd, error) {
	if err := CheckDestination(destination); err != nil {
		return nil, err
	}
	line := cfg.loginLine(destination, words)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = cfg.Environ
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGHUP) } // It lets ssh restore the terminal.
	cmd.WaitDelay = pipeDelay
	return cmd, nil
}

func (cfg Config) loginLine(destination string, words []string) []string {
	if slices.Contains(cfg.Own, destination) {
		return []string{"/bin/sh", "-c", cmp.Or(strings.Join(words, " "), `exec "${SHELL:-sh}" -l`)}
	}
	line := []string{cmp.Or(cfg.Program, "ssh")}
	if cfg.ConfigFile != "" {
		line = append(line, "-F", cfg.ConfigFile)
	}
	if cfg.Interactive {
		line = append(line, "-t")
	}
	return slices.Concat(line, []string{"--", destination}, words)
}
