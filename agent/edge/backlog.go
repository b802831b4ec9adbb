package edge

import (
	"container/list"
	"sync"
	"time"
)

// Some apps have a worker for each connection, as PHP has under Apache. Requests on open connections then pass those
// that wait to be accepted, for as long as there are more of them. The edge notices that, and gives the workers back.

const (
	// starvedAfter is by how much a request on an open connection must pass one on a new connection to show that.
	starvedAfter = 100 * time.Millisecond
	// acceptedWithin is the wait below which an app has enough workers again.
	acceptedWithin = 50 * time.Millisecond
)

// backlog has the connections that an app may not have accepted yet.
type backlog struct {
	mu        sync.Mutex
	waiting   list.List // of time.Time, when each got its first request; the oldest first
	isStarved bool
}

// add is called for each request. It returns nil unless the connection is new.
func (b *backlog) add(conn *appConn) *list.Element {
	if !conn.idleSince.IsZero() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.PushBack(conn.askedAt)
}

// remove is called with the result of add when the app has reacted, or the connection has ended.
func (b *backlog) remove(entry *list.Element, isAnswered bool) {
	if entry == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	// Connections are accepted in their order, so the older ones have been too.
	for isAnswered && entry.Prev() != nil {
		b.waiting.Remove(entry.Prev())
	}
	b.waiting.Remove(entry)
}

// needsWorkerOf reports whether a connection should be closed after its answer, so that a waiting one is accepted.
func (b *backlog) needsWorkerOf(conn *appConn) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting.Len() == 0 {
		b.isStarved = false
		return false
	}

	oldest := b.waiting.Front().Value.(time.Time)
	switch {
	case conn.askedAt.Sub(oldest) >= starvedAfter:
		b.isStarved = true
	case time.Since(oldest) < acceptedWithin:
		b.isStarved = false
	}
	return b.isStarved
}
