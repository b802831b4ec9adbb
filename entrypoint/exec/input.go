package exec

import (
	"time"

	"waypoint/errs"
	"waypoint/internal/window"
)

// ackDelay is how long a small amount of consumed input waits to be acknowledged.
const ackDelay = time.Second

// handleInput keeps input for the command. It never blocks, because
// acknowledgments arrive over the same stream; a client that sends more than the
// window allows violates the protocol.
func (s *session) handleInput(offset uint64, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return nil // the client may not know yet
	}
	fresh, ok := s.input.Accept(offset, data)
	if !ok {
		return errs.New(errs.Invalid, "input is missing: received byte %d after byte %d", offset, s.input.Received())
	}
	if s.input.Waiting() > window.Size {
		return errs.New(errs.Exhausted, "more than %d bytes of input wait for the command: wait for acknowledgments",
			window.Size)
	}
	s.stdin.Write(fresh)
	s.changed.Broadcast()
	return nil
}

// copyInput writes input to the command. After an error, as when the command has
// closed its standard input, it drops the rest.
func (s *session) copyInput() {
	c := s.command
	broken := s.command.stdin == nil
	for {
		data, ok := s.nextInput()
		switch {
		case !ok:
			return
		case broken:
		case data != nil:
			_, err := c.stdin.Write(data)
			broken = err != nil
		case c.terminal != nil:
			_, _ = c.terminal.Write([]byte{endOfTransmission})
		default:
			c.stdin.Close()
		}
		if data == nil {
			return
		}
		s.consumed(len(data))
	}
}

// nextInput waits for input. It returns nil data at the end of the input, and false if the command takes no more.
func (s *session) nextInput() (data []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.exited && !s.done {
		if s.stdin.Len() > 0 {
			return s.stdin.At(s.stdin.Start()), true
		}
		if s.inputEOF {
			return nil, true
		}
		s.changed.Wait()
	}
	return nil, false
}

// consumed records that the command has read input. A large amount of input is acknowledged at once, and a small
// amount after ackDelay.
func (s *session) consumed(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.input.Consume(n)
	s.stdin.Discard(s.input.Consumed())
	s.changed.Broadcast()
	if s.stream != nil && s.input.Unacked() >= window.AckInterval {
		s.stream.ackDue = true
		return
	}
	if s.ackTimer == nil {
		s.ackTimer = time.AfterFunc(ackDelay, s.ackRest)
	}
}

func (s *session) ackRest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ackTimer = nil
	if s.stream != nil && s.input.Unacked() > 0 {
		s.stream.ackDue = true
	}
	s.changed.Broadcast()
}
