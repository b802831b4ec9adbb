package command

import (
	"errors"
	"io"
	"sync"
	"syscall"
)

// audience is the user who follows a job. Users can go away: their terminal or SSH connection ends, or the
// program that reads the output.
type audience struct {
	output io.Writer
	gone   chan struct{} // closed when the user is gone
	leave  func()        // closes it
}

func newAudience(output io.Writer) *audience {
	a := &audience{output: output, gone: make(chan struct{})}
	a.leave = sync.OnceFunc(func() { close(a.gone) })
	return a
}

// Write implements io.Writer. It drops what nobody can read anymore.
func (a *audience) Write(p []byte) (int, error) {
	n, err := a.output.Write(p)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EIO) { // a pipe, a terminal
		a.leave()
		return len(p), nil
	}
	return n, err
}
