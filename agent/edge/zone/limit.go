package zone

import (
	"hash/maphash"
	"net/netip"
	"time"

	"golang.org/x/time/rate"
)

// Limits of answers over UDP for each network of clients.
const (
	answersPerSecond = 50
	answerBurst      = 100
	networkBits4     = 24
	networkBits6     = 56
)

// limiter has a token bucket for each network. Its size is fixed, since anybody can forge endless
// addresses: networks with the same hash share a bucket.
type limiter struct {
	seed    maphash.Seed
	buckets [4096]rate.Limiter
}

func newLimiter() *limiter {
	l := &limiter{seed: maphash.MakeSeed()}
	for i := range l.buckets {
		l.buckets[i] = *rate.NewLimiter(answersPerSecond, answerBurst)
	}
	return l
}

// allow takes a token for an answer to addr, and reports whether its bucket had a token.
func (l *limiter) allow(addr netip.Addr, now time.Time) bool {
	hash := maphash.Comparable(l.seed, networkOf(addr))
	return l.buckets[hash%uint64(len(l.buckets))].AllowN(now, 1)
}

// networkOf returns the network of a client. Large resolvers ask from many addresses.
func networkOf(addr netip.Addr) [16]byte {
	addr = addr.Unmap()
	bits := networkBits6
	if addr.Is4() {
		bits = networkBits4
	}
	network, _ := addr.Prefix(bits) // It cannot fail: the address has more bits than the prefix.
	return network.Addr().As16()
}
