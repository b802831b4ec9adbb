// Package window carries a byte stream over connections that can be lost. The
// sender keeps data until the receiver has acknowledged it, and stops when Size
// bytes are unacknowledged; after a loss both sides continue at an offset over
// another connection, without a byte lost or doubled.
//
// It must not know what the bytes are or how they travel: callers put offsets,
// data and acknowledgments into messages of their own. None of its types are
// safe for concurrent use.
package window

const (
	// Size is how many bytes of a stream may be unacknowledged.
	Size = 256 << 10
	// AckInterval is how many consumed bytes are acknowledged at once.
	AckInterval = 64 << 10
)

// Sender is the sending side of a stream.
type Sender struct {
	buffer Buffer // unacknowledged data
	next   uint64 // offset of the data that is sent next
}

// Write adds a copy of data to the end of the stream.
func (s *Sender) Write(data []byte) { s.buffer.Write(data) }

// Buffered returns how many bytes are not acknowledged.
func (s *Sender) Buffered() int { return s.buffer.Len() }

// End returns the offset after the last byte that was written.
func (s *Sender) End() uint64 { return s.buffer.End() }

// Range returns the offsets between which the stream can be continued.
func (s *Sender) Range() (first, last uint64) { return s.buffer.Start(), s.buffer.End() }

// Next returns data to send, at most MaxBlock bytes, and its offset. It returns no
// data if everything was sent.
func (s *Sender) Next() (offset uint64, data []byte) {
	offset = s.next
	data = s.buffer.At(offset)
	s.next += uint64(len(data))
	return offset, data
}

// Ack discards the data before an offset, which the receiver has got. The offset may be beyond what was sent over
// the current connection, if the receiver got the rest over an earlier one. Ack returns false and does nothing if
// the offset is beyond the end of the stream.
func (s *Sender) Ack(to uint64) bool {
	if !s.buffer.Discard(to) {
		return false
	}
	s.next = max(s.next, to)
	return true
}

// CanResume reports whether the data from an offset on is still there.
func (s *Sender) CanResume(from uint64) bool { return s.buffer.Holds(from) }

// Resume continues at an offset, over another connection. If CanResume is false for the offset, Resume does nothing
// and returns false.
func (s *Sender) Resume(from uint64) bool {
	if !s.buffer.Holds(from) {
		return false
	}
	s.next = from
	return true
}

// Receiver is the receiving side of a stream. It counts the data but does not keep
// it.
type Receiver struct {
	received, consumed, acked uint64
}

// Accept returns the part of data that is new; offset is the position of data's first byte in the stream. Accept
// returns false if bytes before that position are missing.
func (r *Receiver) Accept(offset uint64, data []byte) (fresh []byte, ok bool) {
	if offset > r.received {
		return nil, false
	}
	fresh = data[min(r.received-offset, uint64(len(data))):]
	r.received += uint64(len(fresh))
	return fresh, true
}

// Consume records that received bytes were used, which makes room for others.
func (r *Receiver) Consume(n int) { r.consumed += uint64(n) }

// Received returns the offset after the last byte that was received.
func (r *Receiver) Received() uint64 { return r.received }

// Consumed returns the offset after the last byte that was consumed.
func (r *Receiver) Consumed() uint64 { return r.consumed }

// Waiting returns how many received bytes are not consumed.
func (r *Receiver) Waiting() int { return int(r.received - r.consumed) }

// Unacked returns how many consumed bytes are not acknowledged.
func (r *Receiver) Unacked() int { return int(r.consumed - r.acked) }

// Ack returns the offset to acknowledge now, and counts the bytes before that offset as acknowledged.
func (r *Receiver) Ack() uint64 {
	r.acked = r.consumed
	return r.acked
}
