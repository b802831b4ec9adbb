package overload

import (
	"net/netip"
	"time"

	"golang.org/x/time/rate"
)

const (
	// A generation of addresses ends when it is full or old. Two are kept, so an app costs less than a megabyte.
	generationSize = 4096
	generationAge  = time.Hour
	// headStart is how long before a limit an address must have been served. The first of a crowd are served too.
	headStart = 2 * time.Second

	// A known address has priority for so many pages at once, and then for so many a second. Beyond that, it is a
	// crawler or a proxy, and would take all places.
	priorityBurst = 30
	priorityRate  = 2
)

// visitors remembers the addresses that an app served while it had no limit.
type visitors struct {
	current, previous map[netip.Addr]time.Time // when each was first served
	since             time.Time                // when the current generation began
}

func (v *visitors) add(addr netip.Addr, now time.Time) {
	if len(v.current) >= generationSize || now.Sub(v.since) >= generationAge {
		v.previous, v.current, v.since = v.current, map[netip.Addr]time.Time{}, now
	}
	if _, isKnown := v.current[addr]; isKnown {
		return
	}

	first, wasKnown := v.previous[addr]
	if !wasKnown {
		first = now
	}
	v.current[addr] = first
}

func (v *visitors) wasServedBefore(addr netip.Addr, t time.Time) bool {
	first, isKnown := v.current[addr]
	if !isKnown {
		first, isKnown = v.previous[addr]
	}
	return isKnown && first.Before(t)
}

// class says which requests go first.
type class int

const (
	ofKnownVisitor class = iota
	ofAsset              // A page is of no use without its styles and scripts.
	ofStranger
	classCount
)

// classOf returns the class of a request that has to wait.
func (e *episode) classOf(r Request, known *visitors, now time.Time) class {
	if r.IsAsset {
		return ofAsset
	}
	if !known.wasServedBefore(r.Visitor, e.began.Add(-headStart)) {
		return ofStranger
	}

	if e.priority[r.Visitor] == nil {
		e.priority[r.Visitor] = rate.NewLimiter(priorityRate, priorityBurst)
	}
	if !e.priority[r.Visitor].AllowN(now, 1) {
		return ofStranger
	}
	return ofKnownVisitor
}
