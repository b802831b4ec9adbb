package publish

import "time"

const (
	leaseTTL   = 20 * time.Second
	renewEvery = 5 * time.Second
)

// state is what the publisher remembers between rounds.
type state struct {
	lease     int64 // zero: it has none
	renewedAt time.Duration
	published string // the value that the key has under this lease
	server    int    // counts up after each failure; the remainder by the number of servers chooses the one to call
}

// method is a call of the lock.
type method int

const (
	none method = iota
	grant
	keepAlive
	put
)

// call is the action of a round.
type call struct {
	method method
	value  string // for put
}

// outcome is how the call of the last round has ended.
type outcome struct {
	call
	failed bool
	lease  int64 // after grant, the new lease; after keepAlive, the lease unless it has expired
}

type observation struct {
	now    time.Duration
	report string // what the key should have
	last   outcome
}

// decide returns the next call.
func decide(s state, o observation) (state, call) {
	s = s.after(o.last, o.now)
	switch {
	case s.lease == 0:
		return s, call{method: grant}
	case o.now-s.renewedAt >= renewEvery:
		return s, call{method: keepAlive}
	case o.report != s.published:
		return s, call{method: put, value: o.report}
	}
	return s, call{}
}

// after returns the state after a call.
func (s state) after(last outcome, now time.Duration) state {
	switch {
	case last.failed:
		s.server++
		if last.method == put {
			s.published = "" // the servers may have stored the value all the same
		}
	case last.method == put:
		s.published = last.value
	case last.method == grant || last.method == keepAlive:
		if last.lease != s.lease {
			s.published = "" // the key has gone with the old lease
		}
		s.lease = last.lease
		s.renewedAt = now
	}
	return s
}
