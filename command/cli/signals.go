package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// notify delivers signals until stop is called.
func notify(sigs ...os.Signal) (<-chan os.Signal, func()) {
	ch := make(chan os.Signal, 8)
	signal.Notify(ch, sigs...)
	return ch, func() { signal.Stop(ch) }
}

// OnSignal calls handle for each of these signals until stop is called.
func (e *Env) OnSignal(handle func(os.Signal), sigs ...os.Signal) (stop func()) {
	signals, stopSignals := e.Signals(sigs...)
	stopped := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case s := <-signals:
				handle(s)
			case <-stopped:
				return
			}
		}
	}()
	return func() {
		stopSignals()
		close(stopped)
		<-done
	}
}

// ExitOnInterrupt makes the first interrupt exit the process, until stop is called. It is for work that cannot watch
// a context, such as that of a parser. The cleanups run before the exit, while that work goes on.
func (e *Env) ExitOnInterrupt(cleanups ...func() error) (stop func()) {
	return e.OnSignal(func(os.Signal) {
		err := ErrInterrupted
		for _, cleanup := range cleanups {
			err = errors.Join(err, cleanup())
		}
		fmt.Fprintf(e.Stderr, "Error: %v\n", err)
		e.Exit(ExitFailure)
	}, os.Interrupt, syscall.SIGTERM)
}

// Interruptible returns a context that the first of these signals cancels with ErrInterrupted. A second signal exits
// the process immediately. SIGHUP does not count toward that, because it arrives several times when a terminal
// closes. The caller must call the returned function, which stops handling the signals.
func (e *Env) Interruptible(ctx context.Context, sigs ...os.Signal) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	interrupted := false
	stop := e.OnSignal(func(s os.Signal) {
		if s != syscall.SIGHUP {
			if interrupted {
				e.Exit(ExitFailure)
			}
			interrupted = true
		}
		cancel(ErrInterrupted)
	}, sigs...)
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
