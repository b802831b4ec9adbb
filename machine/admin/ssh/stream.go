package ssh

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"

	"waypoint/errs"
)

// Dialog is a running script that answers each line of its input with one line. It must not be used concurrently.
type Dialog struct {
	cmd    *exec.Cmd
	cancel context.CancelFunc
	marker string
	stdin  io.WriteCloser
	stdout *bufio.Reader
	stderr bytes.Buffer
}

// Start starts a script as Run does. The script must exit at the end of its input. The caller closes the dialog.
func (c *Conn) Start(ctx context.Context, script string, args ...string) (*Dialog, error) {
	d := &Dialog{marker: rand.Text()}
	line, err := encode(d.marker, script, args)
	if err != nil {
		return nil, err
	}
	ctx, d.cancel = context.WithCancel(ctx)
	d.cmd = c.launch(ctx)
	d.cmd.Stderr = &limitedWriter{buffer: &d.stderr}
	stdin, inErr := d.cmd.StdinPipe()
	stdout, outErr := d.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, d.cmd.Start()); err != nil {
		d.cancel()
		return nil, fmt.Errorf("run ssh: %w", err)
	}
	// The process that multiplexes has the pipes too, so killing this ssh alone would not end a read.
	context.AfterFunc(ctx, func() { _ = stdout.Close() })
	d.stdin, d.stdout = stdin, bufio.NewReader(io.LimitReader(stdout, maxOutput))
	answer, err := d.exchange(c.password + line)
	for err == nil && !strings.HasSuffix(answer, d.marker+"\n") {
		answer, err = d.stdout.ReadString('\n')
	}
	if err != nil {
		return nil, d.failure()
	}
	return d, nil
}

// Ask sends a line and returns the answer. Neither has a newline. After an error, the dialog is closed.
func (d *Dialog) Ask(line string) (string, error) {
	answer, err := d.exchange(line + "\n")
	if err != nil || strings.Contains(answer, d.marker) {
		return "", d.failure()
	}
	return strings.TrimSuffix(answer, "\n"), nil
}

func (d *Dialog) exchange(text string) (string, error) {
	if _, err := io.WriteString(d.stdin, text); err != nil {
		return "", err
	}
	return d.stdout.ReadString('\n')
}

func (d *Dialog) failure() error {
	d.Close()
	said := strings.ReplaceAll(d.stderr.String(), d.marker, "")
	return errs.New(errs.Unavailable, "the command has ended early: %s", lastLines(said, 3))
}

// Close ends the script's input, and waits a moment for the script to exit. It may be called again.
func (d *Dialog) Close() {
	_ = d.stdin.Close() // An error means that the script has exited.
	waitOrKill(d.cmd)
	d.cancel()
}

// Tunnel connects to a TCP address from the machine. If that fails, the first read of the connection fails. The
// connection lasts until it is closed or ctx ends.
func (c *Conn) Tunnel(ctx context.Context, addr string) (net.Conn, error) {
	if c.isHere() {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}
	cmd := c.command(ctx, "-W", addr, "--", c.destination)
	near, far := net.Pipe()
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, fmt.Errorf("run ssh: %w", err)
	}
	t := &tunnel{Conn: near}
	t.copying.Go(func() {
		_, _ = io.Copy(stdin, far) // It ends when either end of the pipe is closed.
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // This closes the pipes of the process.
	})
	t.copying.Go(func() {
		_, _ = io.Copy(far, stdout)
		_ = far.Close()
	})
	return t, nil
}

type tunnel struct {
	net.Conn
	copying sync.WaitGroup
}

// Close ends the tunnel's process and waits for it.
func (t *tunnel) Close() error {
	defer t.copying.Wait()
	return t.Conn.Close()
}
