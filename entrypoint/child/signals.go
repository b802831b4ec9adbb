package child

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

const (
	signalQueue = 64 // signals that can wait for the supervisor
	lastSignal  = 64 // SIGRTMAX
)

// CatchSignals catches every signal that can be forwarded to a child, and never
// stops doing so: a signal that comes just before the process exits must not
// replace the exit status. It leaves out SIGURG, which the Go runtime uses
// itself, SIGPIPE, which is about our own writes, 32 and 33, which C libraries
// use inside a process, and signals that were ignored when we started.
func CatchSignals() <-chan os.Signal {
	caught := make(chan os.Signal, signalQueue)
	direct, _ := catchDirectly(caught) // after an error, package signal catches what it can
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		switch sig {
		case syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGCHLD, syscall.SIGURG, syscall.SIGPIPE:
		default:
			if !slices.Contains(direct, sig) && !signal.Ignored(sig) {
				signal.Notify(caught, sig)
			}
		}
	}
	// Nobody reads this channel: with a handler, writes return an error instead.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return caught
}

// Stop says how the child is stopped.
type Stop struct {
	Signal syscall.Signal // asks the child to end when it is restarted
	Grace  time.Duration  // time between Signal and SIGKILL
}

// Ends reports whether a signal asks the entrypoint to end: an engine sends the image's stop signal.
func (s Stop) Ends(sig os.Signal) bool {
	return sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == s.Signal
}
