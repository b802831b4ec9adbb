package ssh

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	"waypoint/errs"
)

// Stream is Pipe for output of any size, which read gets as it comes. The output is complete only if Stream returns nil.
func (c *Conn) Stream(ctx context.Context, stdin io.Reader, read func(io.Reader) error, script string, args ...string) error {
	marker := rand.Text()
	line, err := encode(marker, script, args)
	if err != nil {
		return err
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	var stderr bytes.Buffer
	cmd := c.launch(running)
	cmd.Stdin = io.MultiReader(strings.NewReader(c.password+line), stdin)
	cmd.Stderr = &limitedWriter{buffer: &stderr}
	stdout, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		return fmt.Errorf("run ssh: %w", err)
	}
	context.AfterFunc(running, func() { _ = stdout.Close() }) // As in Start.
	output := &markedReader{from: bufio.NewReaderSize(stdout, 256<<10), marker: []byte(marker)}
	output.skip() // A shell's profile may print something.
	output.ended = false
	readErr := read(output)
	if readErr != nil && !output.ended {
		cancel()
		_ = cmd.Wait() // It was killed.
		return readErr
	}
	last := output.skip()
	_ = cmd.Wait() // The last line has the script's exit code.
	result, complete := decode(marker, marker+"\n"+last, stderr.String())
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !complete:
		said := strings.ReplaceAll(stderr.String(), marker, "")
		return errs.New(errs.Unavailable, "the ssh connection broke: %s", lastLines("no reason\n"+said, 1))
	case result.code != 0:
		return &ExitError{Code: result.code, Stderr: result.stderr}
	}
	return readErr
}

// markedReader reads up to the next marker.
type markedReader struct {
	from   *bufio.Reader
	marker []byte
	ended  bool // A read has met the marker, or the end of the connection.
}

func (r *markedReader) Read(p []byte) (int, error) {
	size := len(r.marker)
	if _, err := r.from.Peek(size); err != nil {
		r.ended = true
		return 0, io.ErrUnexpectedEOF
	}
	window, _ := r.from.Peek(min(r.from.Buffered(), len(p)+size))
	n := bytes.Index(window, r.marker)
	if n == 0 {
		r.ended = true
		return 0, io.EOF
	}
	if n < 0 {
		n = len(window) - size + 1 // The rest may be the beginning of the marker.
	}
	return r.from.Read(p[:min(n, len(p))])
}

// skip drops all before the next marker, and returns the marker's line, or as much of it as there is.
func (r *markedReader) skip() string {
	_, _ = io.Copy(io.Discard, r)
	line, _ := r.from.ReadString('\n')
	return line
}
