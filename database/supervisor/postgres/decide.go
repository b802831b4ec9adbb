package postgres

import (
	"fmt"
	"time"
)

// The lock of the primary lasts 20 s, and Patroni renews it every 2 s. Both limits leave time to stop PostgreSQL before
// the lock expires and a replica is promoted.
const (
	patroniSilenceLimit = 10 * time.Second
	lockSilenceLimit    = 14 * time.Second
)

// onlyMemberSilenceLimit is when an only member is restarted, so that a Patroni that really hangs does not stay so.
const onlyMemberSilenceLimit = 15 * time.Minute

// minFreeBytes is the size of two segments of WAL.
const minFreeBytes = 32 << 20

// action is something that a watcher does.
type action struct {
	kind    actionKind
	message string // for the member's log
}

type actionKind int

const (
	stopPostgres actionKind = iota + 1 // at once, without a checkpoint
	endMember
	switchOver
)

// patroniState is what the watcher of Patroni remembers.
type patroniState struct {
	aliveAt time.Duration // when Patroni last gave a sign of life, or the member was no primary
}

type patroniObservation struct {
	now     time.Duration
	primary bool // PostgreSQL runs as a primary
	renewed bool // Patroni has renewed its lock since the last round
	live    bool // Patroni's API says that its main loop runs
	only    bool // the database has no other member
}

// decidePatroni ends the member if Patroni hangs beside a primary, before its lock can expire. Nothing else would stop
// that PostgreSQL when another one is promoted.
//
// A silent API alone proves nothing, because idle connections or a stalled query can occupy all its workers. Missing
// renewals alone prove nothing either, because the servers may be away: see decideLock.
//
// Nothing can replace an only member, so a Patroni that is just slow must not stop it.
func decidePatroni(s patroniState, o patroniObservation) (patroniState, []action) {
	if !o.primary || o.renewed || o.live {
		return patroniState{aliveAt: o.now}, nil
	}
	silence := o.now - s.aliveAt
	if silence < patroniSilenceLimit || (o.only && silence < onlyMemberSilenceLimit) {
		return s, nil
	}
	message := fmt.Sprintf("Patroni has not answered for %d s: stopping this primary", silence/time.Second)
	return s, []action{{kind: stopPostgres}, {kind: endMember, message: message}}
}

// lockState is what the watcher of the lock remembers.
type lockState struct {
	stamp     int64         // the last contact.stamp
	askedAt   time.Duration // when Patroni last gave a stamp
	contactAt time.Duration // when Patroni last reached the servers
}

// contact is what Patroni says about the last time that it has reached the servers.
type contact struct {
	stamp int64         // in seconds of the machine's wall clock
	age   time.Duration // of the stamp, by that clock, which may have been set meanwhile
}

type lockObservation struct {
	now     time.Duration
	contact *contact // nil: the member is no primary, or Patroni has not answered
	// alone means that writes should wait for a synchronous replica, and there is none. It is only observed if the
	// contact is overdue.
	alone bool
}

// decideLock stops a primary that reaches neither the servers nor its synchronous replica, before its lock can expire.
// Patroni does that too, but its retries can add up to 27 s. A replica that still streams finds the primary alive, and
// does not take over.
func decideLock(s lockState, o lockObservation) (lockState, []action) {
	s, overdue := s.update(o)
	if !overdue || !o.alone {
		return s, nil
	}
	const message = "this primary is cut off from the servers and its replica: stopping it"
	return s, []action{{kind: stopPostgres, message: message}}
}

// update notes a new contact, and reports whether the next one is overdue.
func (s lockState) update(o lockObservation) (next lockState, overdue bool) {
	if o.contact == nil {
		return s, false
	}
	if o.contact.stamp != s.stamp {
		// The contact was between Patroni's last answer and this one. The wall clock only says where in that span.
		s.contactAt = min(max(o.now-o.contact.age, s.askedAt), o.now)
		s.stamp = o.contact.stamp
	}
	s.askedAt = o.now
	return s, o.now-s.contactAt >= lockSilenceLimit
}

// diskState is what the watcher of the disk remembers.
type diskState struct {
	handedOver bool // since the disk last had room
}

type diskObservation struct {
	freeBytes uint64
	// successor means that this member is the primary and has a synchronous replica. It is only observed if
	// wantsSuccessor.
	successor bool
}

// decideDisk hands the primary's role to a replica when the disk is almost full, because PostgreSQL would stay up and
// refuse writes. It does so once until there is room again, so that members whose disks are all full do not take turns.
func decideDisk(s diskState, o diskObservation) (diskState, []action) {
	if o.freeBytes >= minFreeBytes {
		return diskState{}, nil
	}
	if !s.wantsSuccessor(o.freeBytes) || !o.successor {
		return s, nil
	}
	const message = "the disk of this primary is full: handing over to a replica"
	return diskState{handedOver: true}, []action{{kind: switchOver, message: message}}
}

func (s diskState) wantsSuccessor(freeBytes uint64) bool {
	return freeBytes < minFreeBytes && !s.handedOver
}
