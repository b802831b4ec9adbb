package attach

import (
	"context"
	"sync"
	"time"
)

// Sender sends the messages of a stream without blocking those who have
// something to send. It has a goroutine only while it sends.
type Sender[Down any] struct {
	life *Lifetime
	send func(*Down) error
	end  context.CancelCauseFunc
	next func() *Down

	mu      sync.Mutex
	sending bool      // stays true after a failure: nothing is sent anymore
	since   time.Time // when it began to send the current message
}

// NewSender returns a Sender that sends what next returns, until that is nil.
// Next is never called at the same time as a change that Update makes. A failure
// to send ends the stream.
func NewSender[Down any](life *Lifetime, send func(*Down) error, end context.CancelCauseFunc, next func() *Down) Sender[Down] {
	return Sender[Down]{life: life, send: send, end: end, next: next}
}

// Update changes what next returns, and sends it.
func (s *Sender[Down]) Update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if !s.sending {
		s.sending, s.since = s.life.Go(s.run), time.Now()
	}
}

// Blocked is for how long a message could not be sent, because the other end does not read.
func (s *Sender[Down]) Blocked() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sending {
		return 0
	}
	return time.Since(s.since)
}

func (s *Sender[Down]) run() {
	err := ErrPanic()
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
		s.sending, s.since = message != nil, time.Now()
		s.mu.Unlock()
		if message == nil {
			return nil
		}
		if err := s.send(message); err != nil {
			return err
		}
	}
}
