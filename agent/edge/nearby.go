package edge

import (
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// An instance on the edge's own machine needs neither a tunnel nor the network, so it is preferred unless it is clearly
// busier than another instance. An edge does not know what other edges send, so it goes by the times of the answers.
const (
	// slowerBy is the factor by which a nearby instance may be slower than another one.
	slowerBy = 2
	// crowdedBy is how many more requests it may have in flight. Streams and WebSockets stay without waiting.
	crowdedBy = 256
	// sampleEvery is how often another instance gets a request while the nearby one is in use, so that its time is known.
	sampleEvery = 100 * time.Millisecond
)

// isDirect reports whether a connection ends at the app itself, and not in a tunnel.
func isDirect(conn net.Conn) bool {
	_, isSocket := conn.(syscall.Conn)
	return isSocket
}

// responseTime says how quickly an instance answers. Times are in Unix nanoseconds. Concurrent updates may overwrite
// each other, which an estimate can bear.
type responseTime struct {
	waiting  atomic.Int64 // the number of requests that wait for the header of their answer
	average  atomic.Int64 // the moving average of that wait, in nanoseconds
	asked    atomic.Int64 // when the newest request was sent
	progress atomic.Int64 // when the newest answer came, or when the instance got work after it had none
}

// begin records that a request is sent. The caller must call end with the same time.
func (r *responseTime) begin(now time.Time) {
	r.asked.Store(now.UnixNano())
	if r.waiting.Add(1) == 1 {
		r.progress.Store(now.UnixNano())
	}
}

func (r *responseTime) end(begun, now time.Time) {
	const weight = 8
	r.waiting.Add(-1)
	r.progress.Store(now.UnixNano())
	took := int64(now.Sub(begun))
	average := r.average.Load()
	if average == 0 {
		average = took
	}
	r.average.Store(average + (took-average)/weight)
}

// delay estimates how long a request would wait. An instance that has stopped answering looks slower and slower.
func (r *responseTime) delay(now time.Time) time.Duration {
	delay := r.average.Load()
	if r.waiting.Load() > 0 {
		delay = max(delay, now.UnixNano()-r.progress.Load())
	}
	return time.Duration(delay)
}

// preferNearby returns a backend on this machine that should have the request instead of the chosen one, or else the
// chosen one. It never returns avoid instead.
func (r *route) preferNearby(now time.Time, chosen, avoid *backend) *backend {
	if chosen == nil || chosen.nearby.Load() {
		return chosen
	}
	if chosen.reachedAt.Load() == 0 {
		return chosen // Its first connection shows whether it is nearby too.
	}
	start := rand.IntN(len(r.backends))
	for i := range r.backends {
		b := r.backends[(start+i)%len(r.backends)]
		if b != avoid && b.nearby.Load() && b.retryTime().IsZero() && !b.isBusierThan(chosen, now) {
			return b
		}
	}
	return chosen
}

// isBusierThan reports whether a nearby backend is clearly busier than a far one, or may be.
func (b *backend) isBusierThan(far *backend, now time.Time) bool {
	if b.requests.Load() > far.requests.Load()+crowdedBy || b.isSilent(now) {
		return true
	}
	if b.responseTime.waiting.Load() == 0 {
		return false
	}
	needsSample := now.UnixNano()-far.responseTime.asked.Load() > int64(sampleEvery)
	return needsSample || b.responseTime.delay(now) > slowerBy*far.responseTime.delay(now)
}
