package zone

import (
	"hash/maphash"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// A node without a leader cannot tell whether it is cut off from the others, or the last one alive. So it answers only
// a question that is repeated. A resolver asks another name server first, and only comes back if there is none.

const (
	// headStart is how long the other name servers get. A resolver may try the same one twice before it asks them.
	headStart = 500 * time.Millisecond
	// repeatWindow is how long a question counts as asked. It ends before the answer of another server has expired, which
	// makes the resolver ask anew.
	repeatWindow = addressLife - time.Second
)

// questions remembers who has asked what. Its size is fixed, since anybody can forge endless questions: those with the
// same hash share a slot, and are answered.
type questions struct {
	mu    sync.Mutex
	asked [4096]struct{ firstAt, lastAt time.Time }
}

type question struct {
	network [16]byte
	name    string
	kind    uint16
}

// defers reports whether a query is to get no answer.
func (z *Zone) defers(query *dns.Msg, client net.Addr, now time.Time) bool {
	udp, isUDP := client.(*net.UDPAddr)
	if !isUDP || len(query.Question) != 1 || !z.cfg.IsCutOff() {
		return false
	}
	if len(NameServers(z.cfg.Store.Read().Nodes(), "")) < 2 {
		return false
	}

	// Resolvers vary the case of a name.
	q := question{networkOf(udp.AddrPort().Addr()), strings.ToLower(query.Question[0].Name), query.Question[0].Qtype}
	return !z.asked.note(maphash.Comparable(z.limiter.seed, q), now)
}

// note reports whether the question with a hash is a repeated one.
func (q *questions) note(hash uint64, now time.Time) (isRepeated bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	slot := &q.asked[hash%uint64(len(q.asked))]
	if now.Sub(slot.lastAt) >= repeatWindow {
		slot.firstAt = now
	}
	slot.lastAt = now
	return now.Sub(slot.firstAt) >= headStart
}
