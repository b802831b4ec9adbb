package copies

import (
	"maps"
	"math"
	"slices"
	"time"

	"waypoint/api/copiespb"
)

const (
	// A confirmer is dropped when it has owed an answer for lateLimit. A copy becomes a confirmer when it answers
	// within promptLimit. The gap keeps a slow copy from changing the cluster's state all the time.
	lateLimit   = 5 * time.Second
	promptLimit = 2 * time.Second
	// hopelessLimit is how long the last confirmers may be late while no write waits for them. A takeover is automatic
	// as long as there are confirmers, and so can lose the unconfirmed writes of this much time.
	hopelessLimit = time.Minute
)

// ticket numbers the requests for a confirmation. A ticket is covered by a copy once the copy has said, after the ticket
// was issued, that it has all that was written before.
type ticket uint64

// quorum is a set of confirmers, and how many of them must have a write before that is confirmed.
type quorum struct {
	machines []string
	acks     int // from 1 to the number of machines, or 0 if there are none
}

// quorumOf returns the quorum that the cluster has recorded for a volume.
func quorumOf(v *copiespb.Volume) quorum { return newQuorum(v.GetConfirmers(), v.Acknowledgments()) }

func newQuorum(machines []string, acks int) quorum {
	return quorum{machines: machines, acks: min(max(acks, 1), len(machines))}
}

func (q quorum) equal(other quorum) bool {
	return q.acks == other.acks && slices.Equal(q.machines, other.machines)
}

// ledger is what a writer knows of its copies. It decides which writes are confirmed, and which copies should be the
// confirmers. It does no I/O, and reads no clock.
type ledger struct {
	copies map[string]*copyState // by machine

	// confirmers, acks and version are what the cluster has recorded, as far as the writer knows.
	confirmers []string
	acks       int
	version    uint64
	// wantedAcks is how many copies the cluster wants each write to be on; 0 stands for 1.
	wantedAcks int
	// proposed are the quorums that the cluster may record in place of the present one at any moment.
	proposed []quorum
	// isCertain is false until version has changed once, because an earlier process may have proposed unknown sets.
	isCertain bool

	issued    ticket // the newest ticket
	demanded  ticket // the newest ticket of a write
	impatient ticket // the newest ticket of a write that cannot wait for a busy confirmer
	urgent    ticket // all copies cover this ticket at once; only the preferred copy does that for the others
	approved  ticket // covered by the writer's own disk, while the cluster said that it was the writer

	preferred    string    // the confirmer that has covered the newest ticket
	stalledSince time.Time // since when writes wait and none is confirmed; zero if none waits

	stirs uint64 // counts the new rounds and the failures, for which resting goroutines wake
}

// copyState is what a writer knows of one copy.
type copyState struct {
	isDown    bool // the copy should not confirm: its machine is out of contact, or it hangs or is damaged
	covered   ticket
	owesSince time.Time // since when the writer waits for an answer; zero if it has got all answers
	isPrompt  bool      // the last answer came within promptLimit
	problem   string    // why the last attempt has failed
	// lacksSnapshots keeps a copy from becoming a confirmer, and so a writer, with which the snapshots would be lost.
	lacksSnapshots bool

	backlog      int64         // the bytes that the preferred copy has got since this copy's last round
	lastTransfer time.Duration // how long that round took to send and to store
	firstCopy    firstCopy

	hasOwnFault bool      // the problem is not one of the connection, which all volumes share
	awaitsRound bool      // the writer is taking the round that the copy gets next
	busyAt      time.Time // when the copy last had a reason to be late
}

func newLedger(q quorum, version uint64) ledger {
	return ledger{copies: map[string]*copyState{}, confirmers: q.machines, acks: q.acks, version: version}
}

// recorded returns the quorum that the cluster has recorded, as far as the writer knows.
func (l *ledger) recorded() quorum { return quorum{l.confirmers, l.acks} }

// demand issues a ticket for all that was written so far.
func (l *ledger) demand(now time.Time) ticket {
	l.issued++
	l.demanded = l.issued
	if l.stalledSince.IsZero() {
		l.stalledSince = now
	}
	return l.issued
}

// confirmed returns the newest ticket whose writes no takeover can lose, whichever set the cluster has recorded.
func (l *ledger) confirmed() ticket {
	if !l.isCertain {
		return 0
	}

	oldest := ticket(math.MaxUint64)
	if l.needsApproval() {
		oldest = l.approved
	}
	for _, q := range l.possibleQuorums() {
		if q.acks > 0 {
			oldest = min(oldest, l.coveredBy(q))
		}
	}
	return oldest
}

func (l *ledger) possibleQuorums() []quorum { return append([]quorum{l.recorded()}, l.proposed...) }

// needsApproval reports whether a write is known to wait for fewer copies than the cluster wants. The writer and these
// copies could then be the small side of a partition. Only the servers can tell that the other side cannot force a
// takeover, which would discard the write.
func (l *ledger) needsApproval() bool {
	isEnough := func(q quorum) bool { return q.acks >= max(l.wantedAcks, 1) }
	return l.isCertain && !slices.ContainsFunc(l.possibleQuorums(), isEnough)
}

func (l *ledger) covered(machine string) ticket {
	if c := l.copies[machine]; c != nil {
		return c.covered
	}
	return 0
}

// coveredBy returns the newest ticket that enough machines of a quorum have covered. The quorum must not be empty.
func (l *ledger) coveredBy(q quorum) ticket {
	var tickets []ticket
	for _, machine := range q.machines {
		tickets = append(tickets, l.covered(machine))
	}

	slices.Sort(tickets)
	return tickets[len(tickets)-q.acks]
}

func (l *ledger) isCoveredByAll(set []string, t ticket) bool {
	return !slices.ContainsFunc(set, func(machine string) bool { return l.covered(machine) < t })
}

// isDue reports whether a copy must be asked at once. If one copy is enough for a write, the others get fewer rounds.
func (l *ledger) isDue(machine string) bool {
	covered := l.covered(machine)
	isFirstChoice := l.acks > 1 || machine == l.preferred || !slices.Contains(l.confirmers, l.preferred)
	return covered < l.urgent || (isFirstChoice && covered < l.demanded)
}

// ask notes that the writer begins to bring a copy up to date.
func (l *ledger) ask(machine string, now time.Time) {
	if c := l.copies[machine]; c.owesSince.IsZero() {
		c.owesSince = now
	}
}

// cover notes that a copy has covered a ticket.
func (l *ledger) cover(machine string, t ticket, now time.Time) {
	defer l.noteProgress(l.confirmed(), now)
	c := l.copies[machine]
	c.covered = max(c.covered, t)
	c.isPrompt = c.lateBy(now) < promptLimit
	c.owesSince = time.Time{}
	c.problem = ""
	c.hasOwnFault = false
	isAhead := c.covered > l.covered(l.preferred) || !slices.Contains(l.confirmers, l.preferred)
	if isAhead && slices.Contains(l.confirmers, machine) {
		l.preferred = machine
	}
}

// approve notes that the writer's disk has covered a ticket, and that the servers have then named it as the writer.
func (l *ledger) approve(t ticket, now time.Time) {
	defer l.noteProgress(l.confirmed(), now)
	l.approved = max(l.approved, t)
}

func (l *ledger) noteProgress(before ticket, now time.Time) {
	switch confirmed := l.confirmed(); {
	case confirmed >= l.demanded:
		l.stalledSince = time.Time{}
	case confirmed > before:
		l.stalledSince = now
	}
}

func (c *copyState) lateBy(now time.Time) time.Duration {
	if c.owesSince.IsZero() {
		return 0
	}
	return now.Sub(c.owesSince)
}

// wanted returns the quorum that the volume should have, and whether the writer should propose it.
func (l *ledger) wanted(now time.Time) (q quorum, isChange bool) {
	var set []string
	hasHope := false
	for _, machine := range slices.Sorted(maps.Keys(l.copies)) {
		c := l.copies[machine]
		late := c.lateBy(now)
		isConfirmer := slices.Contains(l.confirmers, machine)
		mayStay := isConfirmer && late < lateLimit
		mayJoin := c.isPrompt && c.problem == "" && !c.lacksSnapshots && late < promptLimit
		if !c.isDown && (mayStay || mayJoin) {
			set = append(set, machine)
		}
		hasHope = hasHope || late < hopelessLimit
	}
	// To go on alone ends automatic takeovers, so the writer does it only when it must.
	if len(set) == 0 && hasHope && !isStalled(l, now) && (len(l.confirmers) > 0 || !l.isCertain) {
		return l.recorded(), false
	}

	q = newQuorum(set, l.wantedAcks)
	return q, !l.isCertain || len(l.proposed) > 0 || !q.equal(l.recorded())
}

// prepare makes all later writes wait for a quorum too. The writer may propose it once its machines have covered the
// returned ticket, because they then have every confirmed write.
func (l *ledger) prepare(q quorum) ticket {
	l.proposed = append(l.proposed, q)
	l.issued++
	l.urgent = l.issued
	return l.issued
}

// withdraw undoes the last prepare, whose quorum was not proposed.
func (l *ledger) withdraw() { l.proposed = l.proposed[:len(l.proposed)-1] }

// learn notes what the cluster has recorded. A change of the version voids all proposals, since each names a version.
func (l *ledger) learn(q quorum, version uint64, now time.Time) {
	if version == l.version {
		return
	}
	defer l.noteProgress(l.confirmed(), now)
	l.confirmers, l.acks = q.machines, q.acks
	l.version = version
	l.proposed = nil
	l.isCertain = true
}
