package overload

import (
	"strings"
	"time"

	"waypoint/internal/shorten"
)

const (
	// ReportFor is how long after its last refusal an app counts as overloaded.
	ReportFor = time.Minute
	// crowdSample is how many of the newest requests describe a crowd.
	crowdSample = 200
	// maxText bounds a path and a user agent, in bytes.
	maxText = 160
)

// Report describes an overload.
type Report struct {
	Refused int
	// Paths and Agents count the newest requests. A path has only its first segment, as in "/tags/*", because crawlers
	// repeat no page, and because the rest may be secret.
	Paths, Agents map[string]uint32
}

// crowd remembers who asks an app that has a limit.
type crowd struct {
	newest    []origin // a ring
	added     int
	described []origin // newest, as it was at the last refusal

	refused   int
	refusedAt time.Time
}

type origin struct{ path, agent string }

func (c *crowd) add(r Request) {
	section, _, hasMore := strings.Cut(strings.TrimPrefix(r.Path, "/"), "/")
	if hasMore {
		section += "/*"
	}
	o := origin{path: keepable("/" + section), agent: keepable(r.Agent)}

	if len(c.newest) < crowdSample {
		c.newest = append(c.newest, o)
	} else {
		c.newest[c.added%crowdSample] = o
	}
	c.added++
}

// keepable returns a short and valid copy of a visitor's text, which keeps nothing else of the request in memory.
func keepable(text string) string {
	return strings.Clone(strings.ToValidUTF8(shorten.Prefix(text, maxText), "?"))
}

func (c *crowd) noteRefusal(now time.Time) {
	if now.Sub(c.refusedAt) > ReportFor {
		c.refused = 0
	}
	// The usual visitors replace the crowd in the ring after it has gone.
	if !now.Equal(c.refusedAt) {
		c.described = append(c.described[:0], c.newest...)
	}
	c.refused++
	c.refusedAt = now
}

// Report returns nil unless a request was refused within ReportFor.
func (l *Limiter) Report() *Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.crowd.refusedAt) > ReportFor {
		return nil
	}

	r := &Report{Refused: l.crowd.refused, Paths: map[string]uint32{}, Agents: map[string]uint32{}}
	for _, o := range l.crowd.described {
		r.Paths[o.path]++
		r.Agents[o.agent]++
	}
	return r
}
