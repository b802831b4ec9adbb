package database

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"waypoint/internal/task"
)

// Prepared is a running ActionPosition or ActionChanges. Such an action prints the primary's timeline when it is
// ready, and does its work when it gets a line of input.
type Prepared struct {
	Timeline uint64

	input   *io.PipeWriter
	output  *bufio.Reader
	cancel  context.CancelFunc
	running task.WaitGroup
}

// Prepare starts an action with run, and waits until it is ready. After a success, the caller must call Close.
func Prepare(ctx context.Context, run func(context.Context, io.Reader, io.Writer) error) (*Prepared, error) {
	ctx, cancel := context.WithCancel(ctx)
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	context.AfterFunc(ctx, func() { stdout.CloseWithError(context.Cause(ctx)) })
	p := &Prepared{input: input, output: bufio.NewReader(output), cancel: cancel}
	p.running.Go(func() {
		defer stdin.Close()
		stdout.CloseWithError(run(ctx, stdin, stdout))
	})
	line, err := p.output.ReadSlice('\n')
	if err == nil {
		_, err = fmt.Sscanf(string(line), "%X\n", &p.Timeline)
	}
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("read the timeline: %w", err)
	}
	return p, nil
}

// Trigger lets the action do its work, and returns its output. That ends with the action's error, if it fails.
func (p *Prepared) Trigger() *bufio.Reader {
	_, _ = p.input.Write([]byte("\n")) // If the action has ended, the output says why.
	return p.output
}

// Finish ends the action's input, and waits for its result.
func (p *Prepared) Finish() error {
	p.input.Close()
	_, err := io.Copy(io.Discard, p.output)
	return err
}

// Close ends the action unless it has ended.
func (p *Prepared) Close() {
	p.cancel()
	p.running.Wait()
}
