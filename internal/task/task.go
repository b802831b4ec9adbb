// Package task runs functions concurrently and waits for all of them. The first error
// cancels the others, and a panic becomes an error. Sleep is the pause that such functions
// can make without missing their cancellation, and Wake is how one tells another to look again.
package task

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// PanicError is the error of a function that panicked.
type PanicError struct {
	Value any
	Stack []byte // the stack of the goroutine that panicked
}

// Error returns the panic's value and stack trace.
func (e *PanicError) Error() string {
	return fmt.Sprintf("panic: %v\n%s", e.Value, e.Stack)
}

// Unwrap returns the panic's value if it is an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

// Run runs each function in its own goroutine, waits for all of them and returns the first
// error. That error also cancels the context of the others. When ctx ends, functions
// usually return its error, and then so does Run.
func Run(ctx context.Context, fns ...func(context.Context) error) error {
	g := NewGroup(ctx)
	for _, fn := range fns {
		g.Go("", fn)
	}
	return g.Wait()
}

// Group is for functions that are not all known at the start. The caller must call Wait,
// and must not call Go after it has returned.
type Group struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	once   sync.Once
	err    error
}

// NewGroup returns an empty group. The context of its functions ends with ctx, at the first
// error, or when Wait returns.
func NewGroup(ctx context.Context) *Group {
	ctx, cancel := context.WithCancelCause(ctx)
	return &Group{ctx: ctx, cancel: cancel}
}

// Go starts fn. If name is not empty, it becomes the prefix of fn's error.
func (g *Group) Go(name string, fn func(context.Context) error) {
	g.wg.Go(func() {
		err := Protect(func() error { return fn(g.ctx) })
		if err == nil {
			return
		}
		if name != "" {
			err = fmt.Errorf("%s: %w", name, err)
		}
		g.once.Do(func() {
			g.err = err
			g.cancel(err)
		})
	})
}

// Stop cancels the context of the functions. This is not an error by itself, but Wait
// returns the context's error if a function does.
func (g *Group) Stop() { g.cancel(context.Canceled) }

// Wait waits for all functions and returns the first error.
func (g *Group) Wait() error {
	g.wg.Wait()
	g.cancel(context.Canceled)
	return g.err
}

// Protect calls fn and returns its error, or a *PanicError if it panics.
func Protect(fn func() error) (err error) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case *PanicError: // of WaitGroup.Wait
			err = v
		default:
			err = &PanicError{Value: v, Stack: debug.Stack()}
		}
	}()
	return fn()
}

// Start runs fn in a goroutine that serves one client and may outlive its caller. If fn panics, failed is called
// with the *PanicError, and must end whatever the client waits for.
func Start(fn func(), failed func(error)) {
	go func() {
		if err := Protect(func() error { fn(); return nil }); err != nil {
			failed(err)
		}
	}()
}

// WaitGroup is a sync.WaitGroup for functions that serve one client. If one of them panics, that does not end the
// program: Wait panics in its place, in the goroutine that answers the client.
type WaitGroup struct {
	sync.WaitGroup
	panicked atomic.Pointer[PanicError]
}

// Go starts fn.
func (g *WaitGroup) Go(fn func()) {
	g.WaitGroup.Go(func() {
		var p *PanicError
		if errors.As(Protect(func() error { fn(); return nil }), &p) {
			g.panicked.CompareAndSwap(nil, p)
		}
	})
}

// Wait waits for all functions.
func (g *WaitGroup) Wait() {
	g.WaitGroup.Wait()
	if p := g.panicked.Load(); p != nil {
		panic(p)
	}
}
