package state

import (
	"context"
	"sync"
)

// Store is a node's copy of the replicated state. Any goroutine may read; one
// goroutine at a time, Raft's, writes and restores.
type Store struct {
	tables *tables

	mu       sync.RWMutex
	contents contents
	requests *requestLog
	replaced chan struct{} // closed when a snapshot is restored
	meta     Meta          // a copy of the metadata in contents
	advanced chan struct{} // closed when meta changes
}

// New returns an empty store.
func New() *Store {
	t := newTables()
	return &Store{
		tables:   t,
		contents: t.newContents(),
		requests: newRequestLog(),
		replaced: make(chan struct{}),
		advanced: make(chan struct{}),
	}
}

// Read returns a view of the state as it is now. It holds nothing that must be
// released.
func (s *Store) Read() *Tx {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return &Tx{tables: s.tables, contents: s.contents, requests: s.requests, replaced: s.replaced}
}

// Meta returns the same as Read().Meta(), but is cheaper.
func (s *Store) Meta() Meta {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.meta
}

// Size returns how many bytes the rows have in a snapshot, before it is compressed. The requests that are
// remembered for retries are not counted.
func (s *Store) Size() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.contents.size
}

// Index returns the epoch and the index of the newest entry that was applied
// as a whole.
func (s *Store) Index() (epoch string, index uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.meta.Epoch, s.meta.Index
}

// WaitIndex returns nil when the state has reached the index, and the
// context's error if that ends first. Epochs are ordered: a state of a newer epoch has
// reached every index of an older one, and a state of an older epoch, or of none yet,
// waits until it is replaced.
func (s *Store) WaitIndex(ctx context.Context, epoch string, index uint64) error {
	for {
		s.mu.RLock()
		meta, advanced := s.meta, s.advanced
		s.mu.RUnlock()
		if meta.Epoch > epoch || meta.Epoch == epoch && meta.Index >= index {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// advance records how far the state has come and wakes the callers of WaitIndex. The caller
// holds mu.
func (s *Store) advance(to Meta) {
	s.meta = to
	close(s.advanced)
	s.advanced = make(chan struct{})
}
