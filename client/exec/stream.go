package exec

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/protocol"
)

// stream carries a session. Its fields are guarded by remoteCommand.mu.
type stream struct {
	raw    execpb.Exec_StartClient
	cancel context.CancelFunc

	openedAt time.Time // when the instance answered; zero until it has answered
	eofSent  bool
	closed   bool // nothing more will be sent
	pingDue  bool
	ackDue   bool
}

// useStream opens a stream and carries the session over it. lost says when the
// previous stream was lost. It returns why the stream ended, and whether it had worked
// for a while: streams that break as soon as they open do not keep a session alive.
func (c *remoteCommand) useStream(ctx context.Context, lost time.Time) (worked bool, err error) {
	// When ctx ends, the instance has to receive a close before the stream ends.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	st := &stream{cancel: cancel}
	if !c.attach(st) {
		return false, nil
	}
	defer c.detach(st)
	if !lost.IsZero() {
		deadline := lost.Add(protocol.ExecResumeTimeout + resumeTolerance)
		timeout := time.AfterFunc(time.Until(deadline), func() {
			if !c.isOpened(st) {
				cancel()
			}
		})
		defer timeout.Stop()
	}
	st.raw, err = c.api.Start(ctx)
	if err != nil {
		return false, err
	}
	open := &execpb.Input{Kind: &execpb.Input_Open{Open: c.openMessage()}}
	if err := st.raw.Send(open); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { c.sendLoop(st) })
	err = c.receive(st)
	cancel()
	worked = c.isOpened(st) && time.Since(st.openedAt) > maxPause
	c.detach(st)
	return worked, err
}

// attach makes st the session's stream, unless the session has failed.
func (c *remoteCommand) attach(st *stream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure != nil {
		return false
	}
	c.stream = st
	return true
}

func (c *remoteCommand) detach(st *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream == st {
		c.stream = nil
	}
	c.changed.Broadcast()
}

func (c *remoteCommand) isOpened(st *stream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !st.openedAt.IsZero()
}

// openMessage returns the first message of a stream: it asks for a new session, or
// for the existing one from the offsets that we have received.
func (c *remoteCommand) openMessage() *execpb.Open {
	if c.opened == nil {
		return c.open
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	open := proto.CloneOf(c.open)
	open.InstanceId = c.opened.GetInstanceId()
	open.Resume = &execpb.Resume{Stdout: c.outputs[stdoutIndex].Received(), Stderr: c.outputs[stderrIndex].Received()}
	c.resized = open.GetTty()
	return open
}

// receive handles messages until the stream ends. After the exit code it waits
// briefly for the other side to end the stream.
func (c *remoteCommand) receive(st *stream) error {
	for {
		out, err := st.raw.Recv()
		if errors.Is(err, io.EOF) {
			return errs.New(errs.Unavailable, "exec: the session ended without an exit code")
		}
		if err != nil {
			return err
		}
		switch kind := out.GetKind().(type) {
		case *execpb.Output_Opened:
			err = c.handleOpened(st, kind.Opened)
		case *execpb.Output_Stdout:
			err = c.handleOutput(stdoutIndex, out.GetOffset(), kind.Stdout)
		case *execpb.Output_Stderr:
			err = c.handleOutput(stderrIndex, out.GetOffset(), kind.Stderr)
		case *execpb.Output_StdinAck:
			c.mu.Lock()
			c.input.Ack(kind.StdinAck)
			c.changed.Broadcast()
			c.mu.Unlock()
		case *execpb.Output_Exit:
			c.handleExit(kind.Exit)
			timer := time.AfterFunc(closeWait, st.cancel)
			defer timer.Stop()
		case *execpb.Output_Notice:
			if c.cfg.Waiting != nil {
				c.cfg.Waiting(kind.Notice)
			}
		case *execpb.Output_Refused:
			return refusedError{errs.FromProto(kind.Refused)}
		}
		if err != nil {
			return err
		}
	}
}

func (c *remoteCommand) handleOpened(st *stream, opened *execpb.Opened) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opened == nil {
		c.opened = opened
	}
	if !c.input.Resume(opened.GetStdinOffset()) {
		return errs.New(errs.Conflict,
			"session lost: it continues at byte %d of the input, which is not available", opened.GetStdinOffset())
	}
	st.openedAt = time.Now()
	// The last acknowledgment over an older stream may not have arrived.
	st.ackDue = c.outputs[stdoutIndex].Consumed()+c.outputs[stderrIndex].Consumed() > 0
	c.changed.Broadcast()
	return nil
}

// handleOutput queues output to be written. It blocks while too much output waits. Output piles up if the other side
// ignores the window, or after many interruptions, because each resumption acknowledges what has arrived and so lets
// another window of output come.
func (c *remoteCommand) handleOutput(output int, offset uint64, data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.waiting() > maxUnwritten && c.failure == nil {
		c.changed.Wait()
	}
	received := c.outputs[output].Received()
	fresh, ok := c.outputs[output].Accept(offset, data)
	if !ok {
		return errs.New(errs.Conflict,
			"session lost: output is missing, received byte %d after byte %d", offset, received)
	}
	if len(fresh) > 0 {
		c.unwritten = append(c.unwritten, piece{fresh, output})
		c.changed.Broadcast()
	}
	return nil
}

func (c *remoteCommand) handleExit(exit *execpb.Exit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exit = exit
	c.changed.Broadcast()
}

func (c *remoteCommand) sendLoop(st *stream) {
	defer func() { _ = st.raw.CloseSend() }()
	for {
		in := c.next(st)
		// If the stream is broken, receive returns the error.
		if in == nil || st.raw.Send(in) != nil {
			return
		}
	}
}

// next waits for a message to send. It returns nil if no further message will come.
func (c *remoteCommand) next(st *stream) *execpb.Input {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.stream == st && !st.closed {
		if in := c.pending(st); in != nil {
			return in
		}
		c.changed.Wait()
	}
	return nil
}

// pending returns the most urgent message, or nil if no message is waiting. Nothing is sent before the instance has
// answered, because its answer says where input continues.
func (c *remoteCommand) pending(st *stream) *execpb.Input {
	switch {
	case c.failure != nil:
		st.closed = true
		return &execpb.Input{Kind: &execpb.Input_Close{Close: true}}
	case st.openedAt.IsZero():
		return nil
	case c.exit != nil:
		st.closed = true
		return ackMessage(c.outputs[stdoutIndex].Received(), c.outputs[stderrIndex].Received(), true)
	case c.resized:
		c.resized = false
		return &execpb.Input{Kind: &execpb.Input_Size{Size: c.cfg.Size()}}
	case len(c.signals) > 0:
		in := c.signals[0]
		c.signals = c.signals[1:]
		return in
	case st.ackDue:
		st.ackDue = false
		return ackMessage(c.outputs[stdoutIndex].Ack(), c.outputs[stderrIndex].Ack(), false)
	}
	if offset, data := c.input.Next(); len(data) > 0 {
		return &execpb.Input{Kind: &execpb.Input_Stdin{Stdin: data}, Offset: offset}
	}
	switch {
	case c.inputEOF && !st.eofSent:
		st.eofSent = true
		return &execpb.Input{Kind: &execpb.Input_StdinEof{StdinEof: true}, Offset: c.input.End()}
	case st.pingDue:
		st.pingDue = false
		return &execpb.Input{Kind: &execpb.Input_Ping{Ping: true}}
	}
	return nil
}

func ackMessage(stdout, stderr uint64, exit bool) *execpb.Input {
	return &execpb.Input{Kind: &execpb.Input_Ack{Ack: &execpb.Ack{Stdout: stdout, Stderr: stderr, Exit: exit}}}
}
