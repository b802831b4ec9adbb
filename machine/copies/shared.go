package copies

import (
	"context"
	"sync"
	"time"
)

// shared is a value that goroutines change, and whose changes they wait for.
type shared[T any] struct {
	mu      sync.Mutex
	value   T
	changed chan struct{} // nil while nobody waits
}

// update calls change with the value, and wakes all who wait.
func (s *shared[T]) update(change func(*T)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.value)
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// read calls look with the value, and returns a channel that is closed at the next update.
func (s *shared[T]) read(look func(*T)) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	look(&s.value)
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// get returns a shallow copy of the value.
func (s *shared[T]) get() (value T) {
	s.read(func(v *T) { value = *v })
	return value
}

func (s *shared[T]) set(value T) { s.update(func(v *T) { *v = value }) }

// await waits until a condition holds, and reports whether it does. It gives up when ctx ends.
func (s *shared[T]) await(ctx context.Context, holds func(*T) bool) bool {
	for {
		var done bool
		changed := s.read(func(v *T) { done = holds(v) })
		if done {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// awaitFor is like await, but also gives up after some time.
func (s *shared[T]) awaitFor(ctx context.Context, limit time.Duration, holds func(*T) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return s.await(ctx, holds)
}
