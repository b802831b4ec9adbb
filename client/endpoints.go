package client

import (
	"cmp"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxLearned    = 64          // addresses kept beside the configured ones
	failureMemory = time.Minute // how long a failure makes an address a worse choice
)

// endpoints are the addresses of the servers, with their last failures.
type endpoints struct {
	now func() time.Time

	mu         sync.Mutex
	configured []string
	learned    []string           // the addresses that servers have reported
	preferred  []string           // tried first, but only for the next connection
	failures   map[string]failure // the last failure of each address
}

type failure struct {
	at     time.Time
	reason string
}

func newEndpoints(configured []string) *endpoints {
	return &endpoints{
		now:        time.Now,
		configured: unique(configured),
		failures:   make(map[string]failure),
	}
}

// add adds learned addresses. If there are too many, the oldest ones are dropped.
func (e *endpoints) add(addrs []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.setLearned(append(slices.Clone(e.learned), addrs...))
}

// replace replaces the learned addresses.
func (e *endpoints) replace(addrs []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.setLearned(addrs)
}

func (e *endpoints) setLearned(addrs []string) {
	learned := slices.DeleteFunc(unique(addrs), func(a string) bool {
		_, _, err := net.SplitHostPort(a)
		return err != nil || slices.Contains(e.configured, a)
	})
	if excess := len(learned) - maxLearned; excess > 0 {
		learned = learned[excess:]
	}
	e.learned = learned
	for a := range e.failures {
		if !slices.Contains(e.learned, a) && !slices.Contains(e.configured, a) {
			delete(e.failures, a)
		}
	}
}

// failed records that an address failed or is to be avoided.
func (e *endpoints) failed(addr, reason string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failures[addr] = failure{at: e.now(), reason: reason}
}

// connected clears the failure of an address, and the preference.
func (e *endpoints) connected(addr string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.failures, addr)
	e.preferred = nil
}

func (e *endpoints) prefer(addrs []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.preferred = unique(addrs)
}

// order returns the addresses in the order in which to try them. The preferred addresses come
// first, then the addresses without a recent failure (shuffled or as configured), and then the
// others, the oldest failure first.
func (e *endpoints) order(shuffle bool) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := e.all()
	if shuffle {
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	}
	slices.SortStableFunc(all, func(x, y string) int { return cmp.Compare(e.lastFailure(x), e.lastFailure(y)) })
	return unique(append(slices.Clone(e.preferred), all...))
}

// lastFailure returns when an address last failed, in Unix nanoseconds. It returns 0 if there is no recent failure.
func (e *endpoints) lastFailure(addr string) int64 {
	f, ok := e.failures[addr]
	if !ok || f.at.Before(e.now().Add(-failureMemory)) {
		return 0
	}
	return f.at.UnixNano()
}

// summary lists each address with its last failure, for error messages.
func (e *endpoints) summary() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var parts []string
	for _, a := range e.all() {
		reason := "no answer yet"
		if f, ok := e.failures[a]; ok {
			reason = f.reason
		}
		parts = append(parts, a+": "+reason)
	}
	return strings.Join(parts, "; ")
}

func (e *endpoints) count() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.configured) + len(e.learned)
}

func (e *endpoints) all() []string { return append(slices.Clone(e.configured), e.learned...) }

// unique removes duplicates and empty addresses.
func unique(addrs []string) []string {
	var out []string
	for _, a := range addrs {
		if a != "" && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}
