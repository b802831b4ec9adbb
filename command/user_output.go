package command

import (
	"errors"
	"io"
	"sync"
	"syscall"
)

// userOutput is standard output while a user follows a job. It notices when the user has gone away: the terminal or
// SSH connection has ended, or the program that reads the output has exited.
type userOutput struct {
	w        io.Writer
	gone     chan struct{} // closed when the user is gone
	markGone func()        // closes gone; it may be called several times
}

func newUserOutput(w io.Writer) *userOutput {
	gone := make(chan struct{})
	return &userOutput{w: w, gone: gone, markGone: sync.OnceFunc(func() { close(gone) })}
}

// Write implements io.Writer. It drops output that nobody can read anymore.
func (u *userOutput) Write(p []byte) (int, error) {
	n, err := u.w.Write(p)
	// A closed pipe returns EPIPE, and a closed terminal returns EIO.
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EIO) {
		u.markGone()
		return len(p), nil
	}
	return n, err
}
