package secrets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
	"unicode/utf8"

	"waypoint/internal/subprocess"
)

const (
	// CommandTimeout is how long the command of a variable may take. It leaves time to confirm on a phone.
	CommandTimeout = time.Minute
	// maxOutput is the size in bytes of the largest value. Configuration variables have the same limit.
	maxOutput = 64 << 10
	// maxComplaint is how many bytes of a command's standard error are shown.
	maxComplaint = 1 << 10
)

// Command is the command of a variable.
type Command struct {
	Args    []string
	Dir     string
	Host    string // the name of this machine, for errors
	Timeout time.Duration
}

// Run runs the command without a shell and without input, and returns its output without the last line break. Errors
// show neither the output nor the arguments, because both may be secret.
func (c Command) Run(ctx context.Context) (string, error) {
	program := c.Args[0] + " on " + c.Host
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	tooSlow := fmt.Errorf("%s has not ended within %s: it has no terminal to ask for a password, so sign in first",
		program, c.Timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, c.Timeout, tooSlow)
	defer cancel()
	tooLong := fmt.Errorf("%s has printed more than %d KiB: let it print only the value", program, maxOutput>>10)
	output := &limitedBuffer{limit: maxOutput, onOverflow: func() { stop(tooLong) }}
	complaint := &limitedBuffer{limit: maxComplaint, onOverflow: func() {}}

	command := subprocess.Command{Args: c.Args, Name: program, Dir: c.Dir, Output: output, Errors: complaint}
	err := subprocess.Run(ctx, command)
	switch {
	case ctx.Err() != nil:
		return "", withComplaint(context.Cause(ctx), complaint)
	case errors.Is(err, exec.ErrNotFound):
		return "", fmt.Errorf("%s is not in the PATH on %s, where this job runs: install it there, "+
			"or give the value with -var", c.Args[0], c.Host)
	case err != nil:
		return "", withComplaint(err, complaint)
	}
	value := strings.TrimSuffix(strings.TrimSuffix(output.data.String(), "\n"), "\r")
	switch {
	case value == "":
		return "", withComplaint(fmt.Errorf("%s has printed no value", program), complaint)
	case !utf8.ValidString(value) || strings.ContainsRune(value, 0):
		return "", fmt.Errorf("%s has printed something that is not text: let it print base64", program)
	}
	return value, nil
}

// withComplaint adds what a command has written to its standard error to an error, as one line.
func withComplaint(err error, complaint *limitedBuffer) error {
	words := strings.Fields(strings.ToValidUTF8(complaint.data.String(), ""))
	if len(words) == 0 {
		return err
	}
	return fmt.Errorf("%w; it said: %s", err, strings.TrimSuffix(strings.Join(words, " "), "."))
}

// limitedBuffer keeps the first bytes that are written to it, and drops the rest.
type limitedBuffer struct {
	data       bytes.Buffer
	limit      int
	onOverflow func()
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	room := b.limit - b.data.Len()
	if len(p) > room {
		b.onOverflow()
	}
	b.data.Write(p[:min(len(p), room)])
	return len(p), nil
}
