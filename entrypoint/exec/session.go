package exec

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/internal/terminal"
	"waypoint/internal/window"
	"waypoint/protocol"
)

var errNotResumed = errs.New(errs.Canceled, "the session's stream was lost and nobody has resumed it")

// session is a command with the data that it and its client have not
// acknowledged. One stream at a time carries it, and it outlives its streams. It
// stops reading from the command when too much output is unacknowledged, so that a
// slow client delays only its own session.
type session struct {
	id, instance string
	tokenID      string // the token of the client that opened the session
	argv         []string
	command      *command
	end          context.CancelCauseFunc // ends the session and its command

	waitsForBackground bool // see execpb.Open

	mu       sync.Mutex
	changed  sync.Cond
	stream   *stream          // the stream that is in use, or nil
	outputs  [2]window.Sender // standard output and standard error
	input    window.Receiver
	stdin    window.Buffer // received input that the command has not read
	inputEOF bool
	exited   bool // the command has exited and all its output was read
	failure  error
	closed   bool        // the client has closed the session
	done     bool        // nobody waits for anything from the session any more
	expiry   *time.Timer // ends a session that is not resumed or acknowledged
	ackTimer *time.Timer // for a small amount of consumed input
}

func newSession(id, instance string, open *execpb.Open, c *command, end context.CancelCauseFunc) *session {
	s := &session{
		id:                 id,
		instance:           instance,
		tokenID:            open.GetTokenId(),
		argv:               open.GetArgv(),
		command:            c,
		end:                end,
		waitsForBackground: open.GetWaitForBackground(),
	}
	s.changed.L = &s.mu
	return s
}

// resume continues the session over another stream. s is nil if no session has the ID.
func (s *session) resume(id string, open *execpb.Open, st *stream) error {
	switch {
	case s == nil:
		return errs.New(errs.NotFound,
			"exec session %s cannot be resumed: it has ended or never existed in this instance",
			id)
	case s.tokenID != open.GetTokenId():
		return errs.New(errs.PermissionDenied, "exec session %s cannot be resumed: it was opened with another token",
			id)
	case !slices.Equal(s.argv, open.GetArgv()):
		return errs.New(errs.Conflict, "exec session %s cannot be resumed: it runs another command", id)
	}
	return s.attach(st, open.GetResume())
}

// attach makes st the session's stream, in place of an older one. The offsets at
// which the client continues also acknowledge what came before: an acknowledgment
// may have been lost with the older stream.
func (s *session) attach(st *stream, from *execpb.Resume) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done {
		return errs.New(errs.NotFound, "exec session %s cannot be resumed: it has ended", s.id)
	}
	offsets := [2]uint64{from.GetStdout(), from.GetStderr()}
	for i := range s.outputs {
		if first, _ := s.outputs[i].Range(); from.GetSkip() {
			offsets[i] = max(offsets[i], first)
		}
		if !s.outputs[i].CanResume(offsets[i]) {
			first, last := s.outputs[i].Range()
			return errs.New(errs.Conflict,
				"exec session %s cannot be resumed: byte %d of its output is not available, only %d to %d",
				s.id, offsets[i], first, last)
		}
	}
	for i := range s.outputs {
		s.outputs[i].Resume(offsets[i])
		s.outputs[i].Ack(offsets[i])
	}
	if s.stream != nil {
		s.stream.cancel(errReplaced)
	}
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.stream = st
	st.ackDue = s.input.Consumed() > 0
	st.opened = &execpb.Output{Kind: &execpb.Output_Opened{Opened: &execpb.Opened{
		SessionId:   s.id,
		InstanceId:  s.instance,
		Pid:         uint32(s.command.process.PID),
		StdinOffset: s.input.Received(),
	}}}
	s.changed.Broadcast()
	return nil
}

// detach records that a stream has ended.
func (s *session) detach(st *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stream != st {
		return
	}
	s.stream = nil
	s.changed.Broadcast()
	s.setExpiry()
}

// setExpiry ends the session unless it is resumed or acknowledged in time. An exit
// code is kept longer than a running command, except for a client that has closed
// the session.
func (s *session) setExpiry() {
	if s.expiry != nil {
		s.expiry.Stop()
	}
	limit := protocol.ExecResumeTimeout
	if s.exited && !s.closed {
		limit = protocol.ExecExitTimeout
	}
	s.expiry = time.AfterFunc(limit, func() { s.end(errNotResumed) })
}

// run returns when the command has exited and the client knows it. If ctx ends
// before, the command is killed.
func (s *session) run(ctx context.Context) {
	defer context.AfterFunc(ctx, s.finish)()
	var inputs, outputs sync.WaitGroup
	inputs.Go(withRecover(s.end, s.copyInput))
	for i := range s.command.outputs {
		outputs.Go(withRecover(s.end, func() { s.copyOutput(i) }))
	}
	limit := outputMax
	if !s.awaitCommand(ctx) {
		limit = outputClosed
		s.command.stop()
	}
	if s.waitsForBackground {
		s.command.endBackground()
	} else {
		s.command.cleanUp()
	}
	s.awaitOutput(ctx, limit, &outputs)
	s.command.close()
	s.mu.Lock()
	s.exited = true
	if s.stream == nil {
		s.setExpiry()
	}
	s.changed.Broadcast()
	for !s.done {
		s.changed.Wait()
	}
	s.mu.Unlock()
	inputs.Wait()
	s.stopTimers()
}

// awaitCommand waits until the command has done its work. It returns false if the
// session is closed first.
func (s *session) awaitCommand(ctx context.Context) bool {
	select {
	case <-s.command.process.Exited:
		return !s.waitsForBackground || s.awaitBackground(ctx)
	case <-s.command.closing:
		return false
	case <-ctx.Done():
		return false
	}
}

// awaitOutput waits for the last output of an exited command, and less long once
// nobody wants it.
func (s *session) awaitOutput(ctx context.Context, limit time.Duration, outputs *sync.WaitGroup) {
	read := make(chan struct{})
	go func() {
		defer close(read)
		outputs.Wait()
	}()
	s.command.limitOutput(limit)
	select {
	case <-read:
		return
	case <-s.command.closing:
	case <-ctx.Done():
	}
	s.command.limitOutput(outputClosed)
	<-read
}

func (s *session) stopTimers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, timer := range []*time.Timer{s.expiry, s.ackTimer} {
		if timer != nil {
			timer.Stop()
		}
	}
}

// finish lets everything end that waits for the client.
func (s *session) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done = true
	s.changed.Broadcast()
}

// fail ends the session and its command because the client has violated the
// protocol.
func (s *session) fail(err error) {
	s.mu.Lock()
	if s.failure == nil {
		s.failure = err
	}
	s.changed.Broadcast()
	s.mu.Unlock()
	s.command.requestClose()
}

func (s *session) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed.Broadcast()
}

// copyOutput reads one output of the command until its end.
func (s *session) copyOutput(i int) {
	out := s.command.outputs[i]
	buffer := make([]byte, window.MaxBlock)
	late := 0 // bytes that were read after the output's deadline
	for late < maxLateOutput {
		room := s.awaitRoom(i)
		if room == 0 {
			return
		}
		n, err := out.file.Read(buffer[:min(room, len(buffer))])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			// The deadline may have passed while there was no room to read.
			n, err = terminal.ReadAvailable(out.file, buffer[:min(room, len(buffer))])
		}
		if n > 0 {
			s.mu.Lock()
			s.outputs[i].Write(buffer[:n])
			s.changed.Broadcast()
			s.mu.Unlock()
			if out.extend() {
				late += n
			}
		}
		if err != nil {
			return // end of file, of a terminal, or no output before the deadline
		}
	}
}

// awaitRoom waits until output may be read, and returns how many bytes. It returns 0 if nobody wants the output any
// more.
func (s *session) awaitRoom(i int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.done && s.outputs[i].Buffered() >= window.Size {
		s.changed.Wait()
	}
	if s.done {
		return 0
	}
	return window.Size - s.outputs[i].Buffered()
}

// withRecover returns fn so that a panic in it ends the session and not the
// process.
func withRecover(cancel context.CancelCauseFunc, fn func()) func() {
	return func() {
		if err := task.Protect(func() error { fn(); return nil }); err != nil {
			cancel(err)
		}
	}
}
