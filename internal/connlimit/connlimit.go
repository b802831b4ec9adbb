// Package connlimit bounds the connections that unauthenticated clients can hold open. A new connection replaces
// the oldest, so that such clients can neither exhaust memory nor lock others out.
package connlimit

import (
	"container/list"
	"io"
	"sync"
)

// Set is a set of connections with a limit. The zero value needs SetLimit.
type Set struct {
	mu     sync.Mutex
	limit  int
	closed bool
	open   list.List // of *Member, oldest first
}

// SetLimit sets how many connections there may be.
func (s *Set) SetLimit(limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = limit
}

// Len returns how many connections there are.
func (s *Set) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open.Len()
}

// Close closes all connections, and each one that joins later.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for e := s.open.Front(); e != nil; e = e.Next() {
		e.Value.(*Member).conn.Close()
	}
}

// Member returns the place of a connection in the set, which it has not joined yet.
func (s *Set) Member(conn io.Closer) *Member { return &Member{set: s, conn: conn} }

// Member is the place of one connection in a set.
type Member struct {
	set   *Set
	conn  io.Closer
	entry *list.Element // nil if the connection is not in the set
}

// Join adds the connection unless it is already in the set, and closes the oldest connection if there are too many.
// If the set was closed, Join closes the connection and returns false.
func (m *Member) Join() bool {
	s := m.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		m.conn.Close()
		return false
	}
	if m.entry != nil {
		return true
	}
	if s.open.Len() >= s.limit {
		oldest := s.open.Front().Value.(*Member)
		s.open.Remove(oldest.entry)
		oldest.entry = nil
		oldest.conn.Close()
	}
	m.entry = s.open.PushBack(m)
	return true
}

// Leave removes the connection if it is in the set, and leaves it open.
func (m *Member) Leave() {
	m.set.mu.Lock()
	defer m.set.mu.Unlock()
	if m.entry != nil {
		m.set.open.Remove(m.entry)
		m.entry = nil
	}
}
