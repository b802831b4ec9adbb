// Package exec is the client side of an exec session. It connects standard
// streams, signals and window sizes to a command inside an instance, and returns
// its exit code. When the session's stream is lost, it resumes the session over
// another one, through any node, without a byte lost or doubled.
//
// It must not know who uses it.
//
// A session passes through Run, rpc/exec.Service.Start, rpc/session/exec.Sessions.Exec on the home node, and
// entrypoint/exec.Sessions.Open, in this order.
package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/resume"
	"waypoint/internal/window"
	"waypoint/protocol"
)

const (
	closeWait       = time.Second     // how long to wait for the last messages, and for the last writes of output
	resumeTolerance = 2 * time.Second // how long an attempt to resume may take beyond protocol.ExecResumeTimeout
	noticeDelay     = 2 * time.Second // how long an interruption lasts before the user is told
	minPause        = 50 * time.Millisecond
	maxPause        = time.Second
	maxUnwritten    = 16 * window.Size // bytes of output that may wait to be written
	maxSignals      = 64               // signals that may wait to be sent
	maxInterrupts   = 3
)

// Config says what to run and with which streams.
type Config struct {
	// Open names the instance or app and the command. If it has no session id, one
	// is created.
	Open   *execpb.Open
	Stdin  io.Reader // read if Open.Stdin is set
	Stdout io.Writer
	Stderr io.Writer
	// Signals are forwarded. SIGWINCH sends the new window size instead. The third
	// interrupt ends the session without waiting for the command. Nil: no signals.
	Signals <-chan os.Signal
	// Size returns the size of the terminal. It is needed with Open.Tty.
	Size func() *execpb.WindowSize
	// Notice is called with a text for the user when an interruption of the
	// connection lasts. It may be nil.
	Notice func(text string)
	// Waiting is called with a text for the user while a session with Open.Console waits for an instance. It may be nil.
	Waiting func(text string)
}

// Run runs a command and returns its exit code. If ctx ends before, the command is
// killed. Everything that Run starts ends with it, except for a read from standard
// input and, after an early end, a write of output, which cannot be interrupted.
func Run(ctx context.Context, api execpb.ExecClient, cfg Config) (code int, err error) {
	c := newRemoteCommand(api, cfg)
	over := make(chan struct{})
	written := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { c.watchSignals(over) })
	go func() {
		defer close(written)
		c.writeOutput()
	}()
	if cfg.Open.GetStdin() {
		go c.readInput()
	}
	stop := context.AfterFunc(ctx, func() { c.abort(errs.New(errs.Canceled, "exec: %w", context.Cause(ctx))) })
	err = c.carry(ctx)
	c.finish()
	c.awaitOutput(written)
	stop()
	close(over)
	watching.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure != nil {
		err = c.failure
	}
	return int(c.exit.GetCode()), err
}

// remoteCommand is the client's end of a session. One stream at a time carries it.
type remoteCommand struct {
	api    execpb.ExecClient
	cfg    Config
	open   *execpb.Open
	opened *execpb.Opened // nil until the command has started
	done   chan struct{}  // closed at the end

	mu        sync.Mutex
	changed   sync.Cond
	stream    *stream // nil between streams
	input     window.Sender
	inputEOF  bool
	signals   []*execpb.Input    // to be sent
	resized   bool               // the window's size is to be sent
	outputs   [2]window.Receiver // standard output and standard error
	unwritten []piece            // output in the order in which it came
	exit      *execpb.Exit
	failure   error         // why we have ended the session
	failed    chan struct{} // closed when failure is set
}

// The indexes of remoteCommand.outputs.
const (
	stdoutIndex = 0
	stderrIndex = 1
)

// piece is received output.
type piece struct {
	data   []byte
	output int // stdoutIndex or stderrIndex
}

func newRemoteCommand(api execpb.ExecClient, cfg Config) *remoteCommand {
	c := &remoteCommand{api: api, cfg: cfg, open: cfg.Open, done: make(chan struct{}), failed: make(chan struct{})}
	if c.open.GetSessionId() == "" {
		c.open.SessionId = ids.New()
	}
	c.changed.L = &c.mu
	return c
}

// carry opens one stream after another until the session has ended or cannot be
// resumed.
func (c *remoteCommand) carry(ctx context.Context) error {
	var lost time.Time // when the last working stream was lost; zero until then
	notice := time.AfterFunc(noticeDelay, c.notifyInterruption)
	notice.Stop() // The timer starts when a stream is lost.
	defer notice.Stop()
	policy := resume.Policy{
		MinPause: minPause,
		MaxPause: maxPause,
		Limit:    protocol.ExecResumeTimeout,
		Retry:    func(err error) bool { return c.permanent(err) == nil },
		Wake:     ctx.Done, // When ctx ends, Run aborts the session, which ends this loop.
	}
	err := policy.Run(context.WithoutCancel(ctx), func(ctx context.Context, progress func()) error {
		worked, err := c.useStream(ctx, lost)
		if c.ended() {
			return nil
		}
		if worked || lost.IsZero() {
			lost = time.Now()
			progress()
			notice.Reset(noticeDelay)
		}
		return err
	})
	if err == nil {
		return nil
	}
	return cmp.Or(c.permanent(err),
		fmt.Errorf(
			"exec: session lost: %w; it could not be resumed within %s, so its command was killed; run it again",
			err, protocol.ExecResumeTimeout))
}

// refusedError is an error that the other side has sent as a refusal.
type refusedError struct{ error }

// permanent returns the error of a session that cannot continue after this error of its stream. It returns nil if the
// session can continue.
func (c *remoteCommand) permanent(err error) error {
	var refused refusedError
	switch {
	case errors.As(err, &refused):
		return fmt.Errorf("exec: %w", refused.error)
	case c.opened == nil:
		return err // Nothing was started, and the server's message says so.
	case !retryable(err):
		return fmt.Errorf("exec: %w", err)
	}
	return nil
}

// notifyInterruption tells the user that the session is interrupted, if it still is.
func (c *remoteCommand) notifyInterruption() {
	c.mu.Lock()
	interrupted := c.stream == nil || c.stream.openedAt.IsZero()
	c.mu.Unlock()
	if interrupted && c.cfg.Notice != nil {
		c.cfg.Notice("Connection lost; resuming the session ...")
	}
}

// ended reports whether the command has exited or we have ended the session.
func (c *remoteCommand) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exit != nil || c.failure != nil
}

func retryable(err error) bool {
	return errors.Is(err, io.EOF) ||
		errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Canceled) || errs.Is(err, errs.Deadline)
}

// abort closes the session, which kills its command, without waiting for it.
func (c *remoteCommand) abort(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil && (c.exit == nil || c.waiting() > 0) {
		c.failure = cause
		close(c.failed)
	}
	if c.stream != nil {
		time.AfterFunc(closeWait, c.stream.cancel)
	}
	c.changed.Broadcast()
}

// awaitOutput waits until all output is written. After abort it waits only briefly
// and then drops the rest.
func (c *remoteCommand) awaitOutput(written <-chan struct{}) {
	select {
	case <-written:
		return
	case <-c.failed:
	}
	timer := time.NewTimer(closeWait)
	defer timer.Stop()
	select {
	case <-written:
	case <-timer.C:
		c.mu.Lock()
		c.unwritten = nil
		c.mu.Unlock()
	}
}

// finish lets the other goroutines end when their work is done.
func (c *remoteCommand) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.done)
	c.changed.Broadcast()
}

func (c *remoteCommand) finished() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// waiting returns how many bytes of output are received but not written.
func (c *remoteCommand) waiting() int {
	return c.outputs[stdoutIndex].Waiting() + c.outputs[stderrIndex].Waiting()
}
