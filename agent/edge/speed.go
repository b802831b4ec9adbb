package edge

import (
	"sync/atomic"
	"time"
)

const (
	// fastRate is how many bytes a fast client takes in a second. That is more than the buffers on its way can hold, and
	// enough for a fastPart a minute on each of maxStreams.
	fastRate = 1 << 20
	// fastPart is how many bytes of an answer go to a fast client at once. With HTTP/2, each part costs several switches
	// between goroutines.
	fastPart = 128 << 10
)

// speed tells whether a connection is fast at present. One goroutine at a time may call add, and any may call partSize.
type speed struct {
	since     time.Time
	sent      int // bytes since then
	fastUntil atomic.Pointer[time.Time]
}

// add records that n bytes were sent.
func (s *speed) add(now time.Time, n int) {
	if now.Sub(s.since) > time.Second {
		s.since, s.sent = now, 0
	}
	s.sent += n
	if s.sent >= fastRate {
		s.fastUntil.Store(new(now.Add(time.Second)))
		s.since, s.sent = now, 0
	}
}

// partSize returns how many bytes of an answer the client can be expected to take before it counts as stalled.
func (s *speed) partSize(now time.Time) int {
	if until := s.fastUntil.Load(); until != nil && now.Before(*until) {
		return fastPart
	}
	return bufferSize
}
