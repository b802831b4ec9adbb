package attach

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"waypoint/errs"
)

// Streams are the streams that are attached now, by the id of the process at the
// other end.
type Streams[S Stream] struct {
	mu      sync.Mutex
	byID    map[string]S
	closed  bool            // Drain was called
	empty   chan struct{}   // closed when the last stream has left after Drain
	drained bool            // the node is drained: see MoveAway
	asked   map[S]time.Time // when each stream was last asked to move
}

// Stream is an attached stream; a Conn has these methods.
type Stream interface {
	comparable
	End(cause error)
	Idle() time.Duration
	Opened() time.Time
}

// NewStreams returns an empty set.
func NewStreams[S Stream]() *Streams[S] {
	return &Streams[S]{byID: map[string]S{}, empty: make(chan struct{})}
}

// Put adds a stream, and replaces any stream with the same id. It fails once the node
// is shutting down.
func (s *Streams[S]) Put(id string, stream S) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrShutdown()
	}
	s.byID[id] = stream
	return nil
}

// Get returns the stream with the id, or nil.
func (s *Streams[S]) Get(id string) S {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

// Remove removes a stream and returns true, unless a newer stream has replaced it.
func (s *Streams[S]) Remove(id string, stream S) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[id] != stream {
		return false
	}
	delete(s.byID, id)
	if s.closed && len(s.byID) == 0 {
		close(s.empty)
	}
	return true
}

// All returns the streams that are attached now.
func (s *Streams[S]) All() []S {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]S, 0, len(s.byID)), maps.Values(s.byID))
}

// Len returns how many streams are attached now.
func (s *Streams[S]) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byID)
}

// Moving reports whether streams that leave have been asked to move to other nodes.
func (s *Streams[S]) Moving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed || s.drained
}

// Drain refuses new streams and asks the attached ones to move to the other
// servers: each gets the list in an order that spreads them evenly. It waits
// until all have left or ctx ends, and returns how many are left.
func (s *Streams[S]) Drain(ctx context.Context, servers []string, move func(stream S, servers []string)) int {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	all := s.All()
	spread(all, servers, move)
	if len(all) == 0 {
		return 0
	}
	select {
	case <-s.empty:
	case <-ctx.Done():
	}
	return s.Len()
}

// EndIdle ends streams that have been idle for the given time, or up to an
// eighth longer. It runs until ctx ends.
func (s *Streams[S]) EndIdle(ctx context.Context, limit time.Duration) error {
	ticker := time.NewTicker(limit / 8)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		for _, stream := range s.All() {
			if stream.Idle() >= limit {
				stream.End(errs.New(errs.Unavailable,
					"lost contact: for %s no message came, or none could be sent", limit))
			}
		}
	}
}
