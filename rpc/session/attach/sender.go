package attach

import (
	"context"
	"sync"
	"time"
)

// Sender sends the messages of a stream without blocking the goroutines that have
// something to send. It has a goroutine of its own only while it sends.
type Sender[Down any] struct {
	life *Lifetime
	send func(*Down) error
	end  context.CancelCauseFunc
	next func() *Down

	mu      sync.Mutex
	sending bool      // stays true after a failure, so that nothing more is sent
	since   time.Time // when the sending of the current message began
}

// NewSender returns a Sender that sends what next returns, until next returns nil.
// next is never called at the same time as a change that Update makes. A failure
// to send ends the stream.
func NewSender[Down any](
	life *Lifetime, send func(*Down) error, end context.CancelCauseFunc, next func() *Down,
) Sender[Down] {
	return Sender[Down]{life: life, send: send, end: end, next: next}
}

// Update runs change, which changes what next returns, and starts sending.
func (s *Sender[Down]) Update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if !s.sending {
		s.sending = s.life.Go(s.run)
		s.since = time.Now()
	}
}

// Blocked returns how long the current message has been waiting for the other end to read it.
func (s *Sender[Down]) Blocked() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sending {
		return 0
	}
	return time.Since(s.since)
}

func (s *Sender[Down]) run() {
	err := ErrPanic() // The deferred function sees this error only if sendAll panics.
	defer func() {
		if err != nil {
			s.end(err)
		}
	}()
	err = s.sendAll()
}

func (s *Sender[Down]) sendAll() error {
	for {
		s.mu.Lock()
		message := s.next()
		s.sending = message != nil
		s.since = time.Now()
		s.mu.Unlock()
		if message == nil {
			return nil
		}
		if err := s.send(message); err != nil {
			return err
		}
	}
}
