package witness

import "time"

const (
	heartbeatEvery = 200 * time.Millisecond
	// withdrawAfter leaves a primary whose witness is silent the time for an election among the servers.
	withdrawAfter = 1500 * time.Millisecond
	// fenceAfter outlasts a machine that stands still for 5 s.
	fenceAfter = 6250 * time.Millisecond
	// releaseAfter leaves the primary a round to notice that fenceAfter has passed, and time to stop.
	releaseAfter = 6750 * time.Millisecond
	// giveUpAfter is the TTL of the lock, which then expires without the witness.
	giveUpAfter = 20 * time.Second
)

// permit lets a witness release the primary's lock while two keys have these revisions. The zero value permits nothing.
type permit struct {
	Leader    int64 `json:"leader"`    // of Patroni's leader key
	Withdrawn int64 `json:"withdrawn"` // of withdrawnKey; zero if that does not exist
}

func (p permit) given() bool { return p != permit{} }

// heartbeat goes from the primary to its witness, which sends it back as an acknowledgment.
type heartbeat struct {
	Witness string        `json:"witness"`
	Permit  permit        `json:"permit"`
	SentAt  time.Duration `json:"sent_at"` // by the primary's clock
	Ack     bool          `json:"ack"`
}

// peer is another member. The zero value is none.
type peer struct{ name, host string }

// view is what a linearizable read of the lock says about one witness.
type view struct {
	holdsLock bool   // this member does
	valid     permit // the only permit that the servers would honor
	replica   peer   // the witness, if this member confirms no write without it
}

// primaryState is what a member remembers about its witness.
type primaryState struct {
	witness peer
	permit  permit        // what the witness may have received
	acked   bool          // the witness has answered at least once
	ackedAt time.Duration // when the newest acknowledged heartbeat was sent
}

// sends is false for a primary that has fenced itself. Its heartbeats might still arrive, and delay its successor.
func (s primaryState) sends(now time.Duration) bool {
	return s.witness != (peer{}) && !s.mustFence(now)
}

func (s primaryState) heartbeat(now time.Duration) heartbeat {
	return heartbeat{Witness: s.witness.name, Permit: s.permit, SentAt: now}
}

func (s primaryState) afterAck(ack heartbeat, now time.Duration) primaryState {
	if ack.Witness == s.witness.name && ack.Permit == s.permit && ack.SentAt <= now {
		s.acked = true
		s.ackedAt = max(s.ackedAt, ack.SentAt)
	}
	return s
}

func (s primaryState) witnessAnswers(now time.Duration) bool {
	return s.acked && now-s.ackedAt < withdrawAfter
}

// mustFence reports whether the witness may be about to release the lock.
func (s primaryState) mustFence(now time.Duration) bool {
	return s.permit.given() && now-s.ackedAt >= fenceAfter
}

// decidePermit gives a permit, keeps it, or forgets it, and reports whether to withdraw it at the servers. The argument
// primary says whether PostgreSQL runs as a primary.
func decidePermit(s primaryState, v view, primary bool, now time.Duration) (next primaryState, withdraw bool) {
	if s.permit.given() && s.permit == v.valid {
		return s, v.replica != s.witness || !s.witnessAnswers(now)
	}
	if !v.holdsLock {
		if primary {
			return s, false // the witness may have used the permit, so the duty to fence remains
		}
		return primaryState{}, false
	}
	if v.replica != s.witness {
		return primaryState{witness: v.replica}, false
	}
	s.permit = permit{}
	if s.witnessAnswers(now) {
		s.permit = v.valid
	}
	return s, false
}

// decidePermits is decidePermit for all witnesses, by their names. They share one permit, so a withdrawal for the sake of
// one is one for all, and those that answer get the next permit.
func decidePermits(all map[string]primaryState, r reading, primary bool, now time.Duration) (withdraw bool) {
	for _, replica := range r.replicas {
		if _, isKnown := all[replica.name]; !isKnown {
			all[replica.name] = primaryState{}
		}
	}

	for name, s := range all {
		next, mustWithdraw := decidePermit(s, r.about(name), primary, now)
		withdraw = withdraw || mustWithdraw
		all[name] = next
		if next == (primaryState{}) {
			delete(all, name)
		}
	}
	return withdraw
}

// witnessState is what a member remembers about the primary whose witness it is.
type witnessState struct {
	permit  permit // of the last heartbeat
	heardAt time.Duration
	used    permit // a call with it may still reach the servers, so its heartbeats are never acknowledged again
}

func (s witnessState) afterHeartbeat(h heartbeat, now time.Duration) (next witnessState, acknowledge bool) {
	if h.Permit.given() && h.Permit == s.used {
		return s, false
	}
	s.permit = h.Permit
	s.heardAt = now
	return s, true
}

// decideRelease returns the permit with which to release the primary's lock now, if any.
func decideRelease(s witnessState, now time.Duration) (witnessState, permit) {
	silence := now - s.heardAt
	if !s.permit.given() || silence < releaseAfter || silence >= giveUpAfter {
		return s, permit{}
	}
	s.used = s.permit
	return s, s.permit
}
