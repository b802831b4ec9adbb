package exec

import (
	"context"
	"sync"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/protocol"
)

var (
	errStreamEnded = errs.New(errs.Canceled, "the session's stream has ended")
	errReplaced    = errs.New(errs.Canceled, "the session continues over another stream")
)

// stream carries a session.
type stream struct {
	raw    entrypointpb.Entrypoint_ExecClient
	ctx    context.Context
	cancel context.CancelCauseFunc

	// Guarded by the session's lock:
	opened     *execpb.Output // the first message; nil once it was sent
	nextOutput int            // the output whose turn it is
	ackDue     bool
	pongDue    bool
	exitSent   bool
}

// send sends one output. It fails when the stream has ended.
func (st *stream) send(out *execpb.Output) error {
	return st.raw.Send(&entrypointpb.ExecUp{Output: out})
}

// closeSend ends our side of the stream. The node then ends the stream; if the node takes too long, we cancel it.
func (st *stream) closeSend() {
	_ = st.raw.CloseSend()
	time.AfterFunc(protocol.ExecOpenTimeout, func() { st.cancel(errStreamEnded) })
}

// refuse says why there is no session, and waits until the node has received it.
func (st *stream) refuse(err error) error {
	if err := st.send(&execpb.Output{Kind: &execpb.Output_Refused{Refused: errs.ToProto(err)}}); err != nil {
		return err
	}
	st.closeSend()
	for {
		if _, err := st.raw.Recv(); err != nil {
			return nil
		}
	}
}

// carry sends and receives over the session's stream until that ends.
func (s *session) carry(st *stream) {
	defer context.AfterFunc(st.ctx, s.wake)()
	var sending sync.WaitGroup
	sending.Go(withRecover(st.cancel, func() { s.sendLoop(st) }))
	withRecover(st.cancel, func() { s.receiveLoop(st) })()
	st.cancel(errStreamEnded)
	s.detach(st)
	sending.Wait()
}

func (s *session) sendLoop(st *stream) {
	for {
		out := s.next(st)
		if out == nil {
			return
		}
		if st.send(out) != nil {
			st.cancel(errStreamEnded)
			return
		}
		if out.GetRefused() != nil {
			st.closeSend()
			s.finish()
			return
		}
	}
}

// next waits for a message to send. It returns nil if no further message will come.
func (s *session) next(st *stream) *execpb.Output {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.stream == st && st.ctx.Err() == nil {
		if out := s.pending(st); out != nil {
			return out
		}
		if s.done {
			st.cancel(errStreamEnded)
			return nil
		}
		s.changed.Wait()
	}
	return nil
}

// pending returns the most urgent message, or nil if no message is waiting.
func (s *session) pending(st *stream) *execpb.Output {
	switch {
	case st.opened != nil:
		out := st.opened
		st.opened = nil
		return out
	case s.failure != nil:
		return &execpb.Output{Kind: &execpb.Output_Refused{Refused: errs.ToProto(s.failure)}}
	case st.pongDue:
		st.pongDue = false
		return &execpb.Output{Kind: &execpb.Output_Pong{Pong: true}}
	case st.ackDue:
		st.ackDue = false
		return &execpb.Output{Kind: &execpb.Output_StdinAck{StdinAck: s.input.Ack()}}
	}
	if out := s.pendingData(st); out != nil {
		return out
	}
	if !s.exited || st.exitSent {
		return nil
	}
	st.exitSent = true
	s.setExpiry()
	return &execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: int32(s.command.process.ExitCode)}}}
}

// pendingData returns the next data of the command's outputs, which take turns.
func (s *session) pendingData(st *stream) *execpb.Output {
	for range s.outputs {
		i := st.nextOutput
		st.nextOutput = (i + 1) % len(s.outputs)
		offset, data := s.outputs[i].Next()
		if len(data) == 0 {
			continue
		}
		if i == 0 {
			return &execpb.Output{Offset: offset, Kind: &execpb.Output_Stdout{Stdout: data}}
		}
		return &execpb.Output{Offset: offset, Kind: &execpb.Output_Stderr{Stderr: data}}
	}
	return nil
}

func (s *session) receiveLoop(st *stream) {
	for {
		in, err := st.raw.Recv()
		if err != nil {
			return
		}
		if err := s.handle(st, in); err != nil {
			s.fail(err)
		}
	}
}

// handle handles one message of the client. Its error ends the session.
func (s *session) handle(st *stream, in *execpb.Input) error {
	switch kind := in.GetKind().(type) {
	case *execpb.Input_Stdin:
		return s.handleInput(in.GetOffset(), kind.Stdin)
	case *execpb.Input_StdinEof:
		s.mu.Lock()
		s.inputEOF = true
		s.mu.Unlock()
		s.wake()
	case *execpb.Input_Ack:
		return s.handleAck(kind.Ack)
	case *execpb.Input_Size:
		s.command.resize(kind.Size)
	case *execpb.Input_Signal:
		s.command.signal(kind.Signal)
	case *execpb.Input_Close:
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		s.command.requestClose()
	case *execpb.Input_Ping:
		s.mu.Lock()
		st.pongDue = true
		s.mu.Unlock()
		s.wake()
	}
	return nil
}

// handleAck discards output that the client has received.
func (s *session) handleAck(ack *execpb.Ack) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, to := range []uint64{ack.GetStdout(), ack.GetStderr()} {
		if !s.outputs[i].Ack(to) {
			return errs.New(errs.Invalid, "%d bytes of output were acknowledged, but there are only %d",
				to, s.outputs[i].End())
		}
	}
	if ack.GetExit() && s.exited {
		s.done = true
	}
	s.changed.Broadcast()
	return nil
}
