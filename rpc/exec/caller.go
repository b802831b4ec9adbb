package exec

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/rpc/call"
	"waypoint/rpc/session/exec"
)

// callerStream is the caller's side of a session. It answers pings itself, since
// they are about the connection to the caller, and records when the session has
// begun.
//
// A Recv that waits for a message of the caller ends only with the stream. So one goroutine
// reads the stream from the first call of Recv on, and holds one message at a time.
type callerStream struct {
	stream execpb.Exec_StartServer
	ctx    context.Context // ends with the stream, or when an update holds the workspace
	end    context.CancelCauseFunc
	inputs chan received
	start  sync.Once

	mu       sync.Mutex // one Send at a time
	hasBegun bool
	hasEnded bool   // the command has exited, or was refused or closed
	notice   string // the last one that was sent

	closed atomic.Bool // the session was closed because the caller's access was revoked
}

// revokedWait bounds how long a session may take to end after its caller's access was revoked.
const revokedWait = 5 * time.Second

// received is what one Recv returned.
type received struct {
	message *execpb.Input
	err     error
}

var _ exec.Client = (*callerStream)(nil)

func newCallerStream(stream execpb.Exec_StartServer) *callerStream {
	ctx, end := context.WithCancelCause(stream.Context())
	return &callerStream{stream: stream, ctx: ctx, end: end, inputs: make(chan received)}
}

// context returns the context of the session, which ends with the caller's stream. If the stream ends because the
// caller's access was revoked, the context lasts a little longer, so that the session can be closed. Otherwise the
// instance would take the connection for lost, and keep the command running to be resumed.
func (c *callerStream) context() (context.Context, context.CancelCauseFunc) {
	caller := c.ctx
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(caller))
	stop := context.AfterFunc(caller, func() {
		if c.isHeld() || (c.revoked() && c.begun()) {
			timer := time.AfterFunc(revokedWait, func() { cancel(context.Cause(caller)) })
			context.AfterFunc(ctx, func() { timer.Stop() })
			return
		}
		cancel(context.Cause(caller))
	})
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// revoked reports whether the server has ended the caller's access, for a hold or because the token is no longer valid.
func (c *callerStream) revoked() bool {
	return c.isHeld() || errs.Is(context.Cause(c.ctx), errs.Unauthenticated)
}

// isHeld reports whether the session has to end because an update holds its workspace.
func (c *callerStream) isHeld() bool { return errs.Is(context.Cause(c.ctx), errs.Conflict) }

// begin records that the session cannot be started again.
func (c *callerStream) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasBegun = true
}

func (c *callerStream) begun() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasBegun
}

// isOver reports whether no command of the session can still be running.
func (c *callerStream) isOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasEnded || !c.hasBegun || c.closed.Load()
}

// notify tells the user what the session waits for, unless that is known.
func (c *callerStream) notify(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if text != c.notice {
		c.notice = text
		_ = c.stream.Send(&execpb.Output{Kind: &execpb.Output_Notice{Notice: text}}) // A broken stream ends the session.
	}
}

// Send sends a message to the caller.
func (c *callerStream) Send(out *execpb.Output) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasBegun = true
	switch kind := out.GetKind().(type) {
	case *execpb.Output_Exit:
		c.hasEnded = true
		call.From(c.stream.Context()).Note("exit_code", kind.Exit.GetCode())
	case *execpb.Output_Refused:
		c.hasEnded = true
		call.From(c.stream.Context()).Note("refused", true)
	}
	if c.isHeld() {
		return nil // The output could confirm a write that a revert drops.
	}
	if err := c.stream.Send(out); err != nil && !c.revoked() {
		return err
	}
	return nil
}

// noteInstance adds the instance that was chosen to the audit record of the call.
func noteInstance(ctx context.Context, row *deploymentpb.Instance) {
	info := call.From(ctx)
	app := row.GetApp()
	info.Note("instance_id", row.GetId())
	info.Note("project", app.GetProject())
	info.Note("app", app.GetApp())
	info.Note("workspace", app.GetWorkspace())
}

// Recv returns the caller's next message that is not a ping.
func (c *callerStream) Recv() (*execpb.Input, error) {
	c.begin()
	return c.recv(context.WithoutCancel(c.stream.Context()))
}

// recv is Recv until ctx ends. After the caller's access was revoked, it closes the session.
func (c *callerStream) recv(ctx context.Context) (*execpb.Input, error) {
	c.start.Do(func() { task.Start(c.read, c.failed) })
	caller := c.ctx
	select {
	case r := <-c.inputs:
		if r.err == nil || !c.revoked() {
			return r.message, r.err
		}
	case <-caller.Done():
		if !c.revoked() {
			return nil, context.Cause(caller)
		}
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if c.closed.Swap(true) {
		return nil, io.EOF
	}
	return &execpb.Input{Kind: &execpb.Input_Close{Close: true}}, nil
}

// read passes the caller's messages to recv and answers pings. It ends with the stream, as soon as the
// handler has returned.
func (c *callerStream) read() {
	for {
		message, err := c.stream.Recv()
		if message.GetPing() && err == nil {
			err = c.Send(&execpb.Output{Kind: &execpb.Output_Pong{Pong: true}})
			if err == nil {
				continue
			}
		}
		if message.GetClose() {
			c.mu.Lock()
			c.hasEnded = true
			c.mu.Unlock()
		}
		if !c.pass(received{message, err}) || err != nil {
			return
		}
	}
}

func (c *callerStream) failed(err error) { c.pass(received{err: err}) }

// pass gives recv what has come, and returns false if the stream has ended.
func (c *callerStream) pass(r received) bool {
	select {
	case c.inputs <- r:
		return true
	case <-c.ctx.Done():
		return false
	}
}
