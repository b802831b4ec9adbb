package sim

import (
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"time"
)

// process is a coroutine: an attempt of a job, a command of the user, or a task of the leader. It runs only while the
// world waits for it, and only from one pause to the next.
type process struct {
	*world
	name   string
	resume func() (struct{}, bool)
	kill   func()
	yield  func(struct{}) bool
	ended  bool
	// A process that waits takes no step until the condition holds, or the deadline has come.
	condition func() bool
	deadline  time.Time
}

// failure unwinds a process up to the nearest try, as an error would that each function returns. The models have no
// error handling but that which changes what happens next.
type failure struct{ error }

// killed unwinds all of a process.
type killed struct{}

// spawn adds a process, which takes its first step later.
func spawn(w *world, name string, body func(*process)) *process {
	p := &process{world: w, name: name}
	p.resume, p.kill = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			cause := recover()
			if cause != nil && cause != (killed{}) {
				w.violate("%s has panicked: %v\n%s", name, cause, debug.Stack())
			}
		}()
		p.yield = yield
		if err := try(func() { body(p) }); err != nil {
			w.tracef("%s: %v", name, err)
		}
	})
	w.processes = append(w.processes, p)
	return p
}

// step runs the process up to its next pause. It reports false if the process cannot go on now.
func (p *process) step() bool {
	waits := p.condition != nil && !p.condition() && time.Now().Before(p.deadline)
	if p.ended || waits {
		return false
	}
	_, goesOn := p.resume()
	p.ended = !goesOn
	return true
}

// stop ends the process where it has paused.
func (p *process) stop() {
	p.ended = true
	p.kill()
}

// pause lets anything else happen.
func (p *process) pause() {
	if !p.yield(struct{}{}) {
		panic(killed{})
	}
}

// waitUntil pauses until a condition holds, for at most limit. It reports whether the condition holds.
func (p *process) waitUntil(limit time.Duration, condition func() bool) bool {
	if condition() {
		return true
	}
	p.condition = condition
	p.deadline = time.Now().Add(limit)
	p.pause()
	p.condition = nil
	return condition()
}

func (p *process) sleep(d time.Duration) { p.waitUntil(d, func() bool { return false }) }

func fail(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

// check fails with err, unless that is nil.
func check(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		panic(failure{err})
	}
}

// try returns the error with which fn fails.
func try(fn func()) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case failure:
			err = cause.error
		default:
			panic(cause)
		}
	}()
	fn()
	return nil
}
