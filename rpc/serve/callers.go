package serve

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"waypoint/api/policypb"
	"waypoint/api/versionpb"
	"waypoint/protocol"
)

const (
	// maxCallers bounds the number of callers that a node remembers.
	maxCallers = 512
	// callerRetention is how long a node remembers a caller after its last call.
	callerRetention = 24 * time.Hour
	// callerPrecision is how often the time of a caller's last call is updated.
	callerPrecision = time.Minute
	// maxHeaderValue bounds the user agent and the CA fingerprint that are kept of a caller, in bytes.
	maxHeaderValue = 100
)

// Caller is a program that has called with a user's token.
type Caller struct {
	User     string // the token's subject
	Program  string // the name in its user agent, such as "waypoint"
	Release  string // empty if the program is not waypoint
	Ranges   *versionpb.Ranges
	CA       string    // fingerprint of the certificate authority that it pins; empty if it does not say
	LastSeen time.Time // exact to a minute
}

// callers remembers the programs of users that have called in the last day. Times are
// durations since the node's start, so changes of the clock do not matter.
type callers struct {
	uptime func() time.Duration
	known  atomic.Pointer[map[callerKey]*caller] // replaced, never changed

	mu       sync.Mutex    // held to replace known
	lastFull time.Duration // when a new caller last found no room; 0 means never
}

// callerKey tells callers apart. It holds the token's subject, and headers as they were sent.
type callerKey struct{ user, agent, ranges, ca string }

type caller struct {
	ranges   *versionpb.Ranges
	lastSeen atomic.Int64 // a time.Duration
}

func newCallers() *callers {
	started := time.Now()
	c := &callers{uptime: func() time.Duration { return time.Since(started) }}
	c.known.Store(&map[callerKey]*caller{})
	return c
}

// note records a call if it was made with a user's token. For a known caller it takes
// no lock and allocates nothing.
func (c *callers) note(found *holder, headers metadata.MD) {
	if found == nil || found.caller != policypb.Caller_CALLER_USER {
		return
	}
	key := callerKey{
		user:   found.subject,
		agent:  first(headers, "user-agent"),
		ranges: first(headers, protocol.HeaderRanges),
		ca:     first(headers, protocol.HeaderCA),
	}
	fromBrowser := len(headers.Get(protocol.HeaderBrowser)) > 0
	if key.ranges == "" || fromBrowser {
		return // Neither an upgrade nor a new certificate authority can break such a caller.
	}
	key.agent = key.agent[:min(len(key.agent), maxHeaderValue)]
	key.ca = key.ca[:min(len(key.ca), maxHeaderValue)]
	now := c.uptime()
	known := (*c.known.Load())[key]
	if known == nil {
		c.add(key, now)
	} else if known.age(now) >= callerPrecision {
		known.lastSeen.Store(int64(now))
	}
}

// add remembers a new caller, and forgets those that have not called for a day.
func (c *callers) add(key callerKey, now time.Duration) {
	ranges, err := protocol.DecodeRanges(key.ranges)
	if err != nil {
		return // checkProtocol deals with ranges that cannot be read.
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	next := maps.Clone(*c.known.Load())
	maps.DeleteFunc(next, func(_ callerKey, old *caller) bool { return old.age(now) > callerRetention })
	if next[key] == nil && len(next) >= maxCallers {
		c.lastFull = now
		return
	}
	next[key] = &caller{ranges: ranges}
	next[key].lastSeen.Store(int64(now))
	c.known.Store(&next)
}

func (c *caller) age(now time.Duration) time.Duration { return now - time.Duration(c.lastSeen.Load()) }

// Callers returns the programs of users that have called this node in the last day, the
// newest first, and since when it has recorded them. Complete is false if there were
// more than a node remembers.
func (s *Server) Callers() (list []Caller, since time.Time, complete bool) {
	c := s.chain.callers
	now := s.chain.Now()
	uptime := c.uptime()
	for key, found := range *c.known.Load() {
		if found.age(uptime) > callerRetention {
			continue
		}
		program, release := parseAgent(key.agent)
		list = append(list, Caller{
			User:     key.user,
			Program:  program,
			Release:  release,
			Ranges:   found.ranges,
			CA:       key.ca,
			LastSeen: now.Add(-found.age(uptime)),
		})
	}
	slices.SortFunc(list, func(a, b Caller) int {
		return cmp.Or(b.LastSeen.Compare(a.LastSeen), cmp.Compare(a.User, b.User), cmp.Compare(a.Release, b.Release))
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	since = now.Add(-min(uptime, callerRetention))
	complete = c.lastFull == 0 || uptime-c.lastFull > callerRetention
	return list, since, complete
}

// parseAgent reads the first product of a user agent, such as "waypoint/0.1.0
// grpc-go/1.85.0". It returns a release only for waypoint, because those of other programs mean nothing here.
func parseAgent(agent string) (program, release string) {
	product, _, _ := strings.Cut(agent, " ")
	product = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, product)
	if release, ok := strings.CutPrefix(product, protocol.Agent+"/"); ok {
		return protocol.Agent, release
	}
	return product, ""
}
