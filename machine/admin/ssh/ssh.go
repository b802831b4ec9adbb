// Package ssh runs shell scripts as root on other machines, with the system's ssh. Keys, agents, jump hosts and known
// hosts therefore work as the user has them. On the machine of this process, the same scripts run without ssh.
//
// The command line that reaches a machine is constant. A script and its arguments travel on standard input, so they
// may be secret, and the user's login shell never interprets them.
//
// The package must not know what the scripts are for.
package ssh

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"waypoint/errs"
)

// Config says how to run ssh.
type Config struct {
	Program    string   // The default is "ssh" in PATH.
	ConfigFile string   // If it is set, ssh reads this file instead of ~/.ssh/config.
	Environ    []string // The default is the environment of this process.
	// Own has the destinations that mean the machine of this process.
	Own []string
	// Interactive lets ssh ask on the terminal, for example about an unknown host key.
	Interactive bool
	// SudoPassword asks the user for the password that sudo wants. If it is nil, sudo must need no password.
	SudoPassword func(destination string) (string, error)
}

// Conn is one multiplexed connection to a machine. If it breaks, as in a reboot, the next script opens a new one. Its
// methods may be called concurrently.
type Conn struct {
	cfg         Config
	destination string
	dir         string // It holds the control socket.
	sudo        string // This prefix makes a command run as root.
	password    string // This line is for sudo, if sudo wants one.
}

const (
	maxDestination = 255
	// maxSocketDir leaves room for the names below the directory in the 104 bytes of a socket's path.
	maxSocketDir = 55
	// pipeDelay is how long processes that ssh leaves behind may keep its output open.
	pipeDelay    = 2 * time.Second
	closeTimeout = 5 * time.Second
)

// CheckDestination returns an error unless ssh would take the text for a machine, such as "root@a", "a" or
// "ssh://root@a:2222". It also refuses what a shell would interpret, because ssh puts parts of a destination into the
// user's ProxyCommand.
func CheckDestination(destination string) error {
	unsafe := func(r rune) bool {
		plain := r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
		return !plain && !strings.ContainsRune("@.-_:/[]+%", r)
	}
	rest := strings.TrimPrefix(destination, "ssh://")
	host := rest[strings.LastIndex(rest, "@")+1:]
	likeOption := strings.HasPrefix(rest, "-") || strings.HasPrefix(host, "-")
	if host == "" || likeOption || len(destination) > maxDestination || strings.ContainsFunc(destination, unsafe) {
		return errs.New(errs.Invalid,
			"%.80q is no ssh destination: use USER@HOST, ssh://USER@HOST:PORT or a host of your ssh configuration",
			destination)
	}
	return nil
}

// Dial connects to a machine, and finds out how to become root there. Its errors say what to do, but do not name the
// machine. They are errs.Unavailable if the machine does not answer. The caller closes the connection.
func Dial(ctx context.Context, cfg Config, destination string) (*Conn, error) {
	if destination == Here {
		return dialHere(ctx, cfg)
	}
	if slices.Contains(cfg.Own, destination) {
		c, err := dialHere(ctx, cfg)
		if !errs.Is(err, errs.PermissionDenied) { // A user without sudo may still have root's key.
			return c, err
		}
	}
	if err := CheckDestination(destination); err != nil {
		return nil, err
	}
	parent := os.TempDir()
	if len(parent) > maxSocketDir || strings.Contains(parent, "%") {
		parent = "/tmp"
	}
	dir, err := os.MkdirTemp(parent, "waypoint-ssh-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for the control socket of ssh: %w", err)
	}
	c := &Conn{cfg: cfg, destination: destination, dir: dir}
	if err := c.becomeRoot(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Conn) becomeRoot(ctx context.Context) error {
	answer, err := c.Run(ctx, findRoot)
	if err != nil {
		return err
	}
	const remedy = `log in as root, or put "USER ALL=(ALL) NOPASSWD: ALL" into a file in /etc/sudoers.d`
	switch {
	case answer == "root":
		return nil
	case answer == "sudo":
		c.sudo = "sudo -n "
		return nil
	case answer == "missing":
		return errs.New(errs.PermissionDenied, "the user is not root, and sudo is not installed: log in as root")
	case c.cfg.SudoPassword == nil || !wantsPassword(answer):
		return errs.New(errs.PermissionDenied, "the user cannot use sudo (%s): %s", lastLines(answer, 1), remedy)
	}
	password, err := c.cfg.SudoPassword(c.destination)
	if err != nil {
		return fmt.Errorf("read the password for sudo: %w", err)
	}
	// With -k, sudo reads the password each time, so that the line is never left for the script.
	c.sudo, c.password = "sudo -k -S ", password+"\n"
	if _, err := c.Run(ctx, ":"); err != nil {
		return errs.New(errs.PermissionDenied, "sudo refused the user or the password: try again, %s", remedy)
	}
	return nil
}

// wantsPassword reports whether "sudo -n" has refused because it may not ask. The second wording is that of sudo-rs.
func wantsPassword(refusal string) bool {
	return strings.Contains(refusal, "password") || strings.Contains(refusal, "authentication is required")
}

// Destination returns the text that Dial was given, or Here.
func (c *Conn) Destination() string { return c.destination }

// Run runs a POSIX shell script as root, with "set -eu", in the directory "/" and in the C locale. The script has args
// as "$1" and so on. Run returns the script's standard output without the final newlines, also if the script fails.
// The error is then an *ExitError. If the connection fails or breaks, the error is errs.Unavailable.
//
// When ctx ends, a script that has started may run on.
func (c *Conn) Run(ctx context.Context, script string, args ...string) (string, error) {
	return c.Pipe(ctx, strings.NewReader(""), script, args...)
}

// Pipe is Run with a standard input for the script. The script cannot tell a broken connection from the end of its
// input, so it must check that the input is complete.
func (c *Conn) Pipe(ctx context.Context, stdin io.Reader, script string, args ...string) (string, error) {
	marker := rand.Text()
	line, err := encode(marker, script, args)
	if err != nil {
		return "", err
	}
	var stdout, stderr bytes.Buffer
	cmd := c.launch(ctx)
	cmd.Stdin = io.MultiReader(strings.NewReader(c.password+line), stdin)
	cmd.Stdout = &limitedWriter{buffer: &stdout}
	cmd.Stderr = &limitedWriter{buffer: &stderr}
	err = cmd.Run()
	result, complete := decode(marker, stdout.String(), stderr.String())
	switch {
	case complete && result.code == 0:
		return result.stdout, nil
	case complete:
		return result.stdout, &ExitError{Code: result.code, Stderr: result.stderr}
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case c.isHere():
		return "", errs.New(errs.Unavailable, "the shell has ended early (%v): %s", err, lastLines(result.stderr, 1))
	case cmd.ProcessState == nil:
		return "", errs.New(errs.Invalid, "run ssh: %w; install the OpenSSH client", err)
	case result.started:
		return "", errs.New(errs.Unavailable, "the ssh connection broke: %s",
			cmp.Or(lastLines(result.stderr, 1), "no reason"))
	}
	return "", explain(c.destination, cmd.ProcessState.ExitCode(), stdout.String(), stderr.String())
}

// HostName returns the name or address to which ssh connects, after it has applied the user's configuration.
func (c *Conn) HostName(ctx context.Context) (string, error) {
	if c.isHere() {
		return "127.0.0.1", nil
	}
	out, err := c.command(ctx, "-G", "--", c.destination).Output()
	if err != nil {
		return "", fmt.Errorf("read the configuration of ssh: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		name, ok := strings.CutPrefix(line, "hostname ")
		if ok {
			return strings.TrimSpace(name), nil
		}
	}
	return "", errors.New("the configuration of ssh has no host name")
}

// Close ends the connection.
func (c *Conn) Close() {
	if c.isHere() {
		return
	}
	cmd := exec.Command(c.program(), c.arguments("-O", "exit", "--", c.destination)...)
	cmd.Env = c.cfg.Environ
	if cmd.Start() == nil {
		waitOrKill(cmd) // A connection that is left over ends after ControlPersist.
	}
	_ = os.RemoveAll(c.dir) // It is a temporary directory.
}

// waitOrKill waits for a process that should be about to exit, and whose exit code does not matter.
func waitOrKill(cmd *exec.Cmd) {
	timer := time.AfterFunc(closeTimeout, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	_ = cmd.Wait()
}

func (c *Conn) program() string { return cmp.Or(c.cfg.Program, "ssh") }

func (c *Conn) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.program(), c.arguments(args...)...)
	cmd.Env = c.cfg.Environ
	cmd.WaitDelay = pipeDelay
	return cmd
}

func (c *Conn) arguments(rest ...string) []string {
	args := []string{
		"-T", "-x", "-S", filepath.Join(c.dir, "s"),
		"-o", "ControlMaster=auto", "-o", "ControlPersist=300",
		"-o", "ConnectTimeout=15", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=6",
		// These settings of the user's are meant for interactive sessions.
		"-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
	}
	if !c.cfg.Interactive {
		args = append(args, "-o", "BatchMode=yes")
	}
	if c.cfg.ConfigFile != "" {
		args = append(args, "-F", c.cfg.ConfigFile)
	}
	return slices.Concat(args, rest)
}

// maxOutput is how much of each stream of a script is kept.
const maxOutput = 16 << 20

// limitedWriter drops what exceeds maxOutput.
type limitedWriter struct{ buffer *bytes.Buffer }

func (w *limitedWriter) Write(p []byte) (int, error) {
	w.buffer.Write(p[:min(len(p), maxOutput-w.buffer.Len())])
	return len(p), nil
}
