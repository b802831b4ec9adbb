package zone

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"
)

// Limits of answers over UDP for each network of askers.
const (
	answersPerSecond = 50
	answerBurst      = 100
	networkBits4     = 24
	networkBits6     = 56
)

// limiter has a token bucket for each network. Its size is fixed, since anybody can forge endless
// addresses: networks with the same hash share a bucket.
type limiter struct {
	seed  maphash.Seed
	began time.Time

	mu   sync.Mutex
	full [4096]time.Duration // when each bucket will be full again, since began
}

func newLimiter() *limiter { return &limiter{seed: maphash.MakeSeed(), began: time.Now()} }

// allow takes a token for an answer to addr, if there is one.
func (l *limiter) allow(addr netip.Addr, at time.Time) bool {
	const cost = time.Second / answersPerSecond
	addr, bits := addr.Unmap(), networkBits6
	if addr.Is4() {
		bits = networkBits4
	}
	network, _ := addr.Prefix(bits) // the family has so many
	bucket := &l.full[maphash.Comparable(l.seed, network.Addr().As16())%uint64(len(l.full))]
	now := at.Sub(l.began)
	l.mu.Lock()
	defer l.mu.Unlock()
	full := max(*bucket, now) + cost
	if full-now > answerBurst*cost {
		return false
	}
	*bucket = full
	return true
}
