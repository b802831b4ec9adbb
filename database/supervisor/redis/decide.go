package redis

import (
	"slices"
	"time"
)

const (
	quorum = 2 // of the three Sentinels

	// confirmationLimit is how long a primary serves without a quorum of Sentinels that name it.
	confirmationLimit = 6 * time.Second
	// successorWait is how long a primary that has restarted leaves its role to a replica that could take over.
	successorWait = 30 * time.Second
	// discoveryWait is how long HAProxy needs to find all members that run.
	discoveryWait = 3 * time.Second
	// primaryWait is how long a replica that has restarted waits for its primary before it offers to take over.
	primaryWait  = 30 * time.Second
	compareEvery = 2 * time.Second
	learnEvery   = 2 * time.Second
	silenceLimit = 10 * time.Second // after which the report says that Redis does not answer

	// Lags are coarse, because each change is a write to the servers, and Sentinel's own messages are replicated too.
	measureEvery = 10 * time.Second
	lagUnit      = 4096 // bytes
)

// noTerm is the term of a member that no quorum has named since it became a primary.
const noTerm = -1

// never is the time of an event that has not happened.
const never time.Duration = -1

// toggle is what the supervisor knows about a switch in Redis.
type toggle int

const (
	off toggle = iota
	on
	unknown // a command has failed, but may have taken effect
)

// state is what the supervisor remembers between rounds. Times are those of its own monotonic clock.
type state struct {
	self      int  // the member's number
	rejoining bool // Redis has not been started yet
	serving   toggle
	eligible  toggle
	term      int64 // the epoch in which a quorum has named this primary, or noTerm
	linked    bool  // this replica has had the primary's data, since its start or its time as the primary
	position  position
	lags      map[int]int64 // of the replicas, by their numbers; replaced, never changed

	noQuorumAt  time.Duration // while rejoining: when the Sentinels last had no quorum, or else the first round
	answeredAt  time.Duration // when Redis last answered
	confirmedAt time.Duration // when a quorum last named this primary
	compareAt   time.Duration // from when an unlinked replica compares its data with that of the others
	learnAt     time.Duration // from when a replica reads the position of its primary again
	measureAt   time.Duration // from when a primary measures the lags again
}

// newState returns the state of a member that starts with data at a position.
func newState(self int, rejoining bool, at position) state {
	return state{
		self:       self,
		rejoining:  rejoining,
		term:       noTerm,
		position:   at,
		noQuorumAt: never,
		compareAt:  primaryWait,
	}
}

// observation is what a round has found. The fields after redis are only filled as far as state.needs asks for them.
type observation struct {
	now        time.Duration
	unixTime   int64 // by the wall clock; only to begin counting runs, see position.ofPrimary
	lastFailed bool  // an action of the last round has failed, and those after it were skipped
	disk       disk  // of this member
	redis      *info
	draining   bool // this member's machine is being drained

	votes     []vote        // of the Sentinels that have answered, by the numbers of their members
	peers     map[int]*info // of the other members whose Redis has answered
	peerDisks map[int]disk  // of the other members that have answered
}

// vote is what a Sentinel says.
type vote struct {
	epoch   int64 // of its configuration; each failover raises it
	primary int
}

// tally is the result of asking Sentinels. Only the newest epoch counts.
type tally struct {
	vote
	agreeing int
}

func count(votes []vote) tally {
	t := tally{vote: vote{epoch: -1}}
	for _, v := range votes {
		switch {
		case v.epoch > t.epoch:
			t = tally{vote: v, agreeing: 1}
		case v == t.vote:
			t.agreeing++
		}
	}
	return t
}

// action is something that the supervisor does. The actions of a round run in order until one fails.
type action struct {
	kind     actionKind
	primary  int      // for startAsReplica and follow
	position position // for markSynced
	report   report   // for publishReport
}

type actionKind int

const (
	startAsPrimary actionKind = iota + 1
	startAsReplica
	startServing   // let the proxies' check pass
	stopServing    // let the proxies' check fail, and cut the connections of apps
	makeEligible   // Sentinel may promote this member
	makeIneligible // Redis starts like this, because Sentinel would promote a replica that has never seen its primary
	follow         // become a replica
	markSynced     // see disk.synced
	markReplicated // see disk.replicated
	requireReplica // refuse writes while no replica is connected
	publishReport
)

// startMode says how a member begins.
type startMode int

const (
	createData startMode = iota + 1 // as the first member of a new database, empty or from a backup
	resumeAlone
	refuseToStart
	rejoinOthers
)

// decideStart never lets a member begin as the primary by itself if another member may have newer data.
func decideStart(self, members int, creating bool, d disk) startMode {
	switch {
	case !d.synced && creating && self == 1:
		return createData
	case d.synced && !d.replicated:
		return resumeAlone
	case members == 1:
		return refuseToStart
	}
	return rejoinOthers
}

// needs says what else a round must observe. Each call can take as long as its timeout, and would delay the next round.
type needs struct {
	sentinels, peers, peerDisks []int // the numbers of members
}

// needs looks only at the time, the disk and the Redis of an observation.
func (s state) needs(o observation) needs {
	all := []int{1, 2, 3}
	switch {
	case s.rejoining:
		return needs{sentinels: all, peers: peersOf(s.self)}
	case o.redis == nil || o.redis.loading:
		return needs{}
	case o.redis.primary && isAlone(o):
		return needs{}
	case o.redis.primary:
		return needs{sentinels: all}
	}
	n := needs{sentinels: []int{s.self}}
	if o.redis.linkUp && !s.linked {
		n.peers = []int{o.redis.follows}
	}
	switch {
	case o.redis.linkUp && s.position.ReplicationID != o.redis.replicationID && o.now >= s.learnAt:
		n.peerDisks = []int{o.redis.follows}
	case !o.redis.linkUp && !o.redis.copying && !s.linked && o.now >= s.compareAt:
		n.peerDisks = peersOf(s.self)
	}
	return n
}

func peersOf(self int) []int {
	return slices.DeleteFunc([]int{1, 2, 3}, func(number int) bool { return number == self })
}

// decide is the supervisor's whole logic for one round.
func decide(s state, o observation) (state, []action) {
	if o.lastFailed {
		s.serving = unknown
		s.eligible = unknown
	}
	d := decision{state: s, observed: o}
	switch {
	case s.rejoining:
		d.rejoin()
	case o.redis == nil:
		if o.now-s.answeredAt >= silenceLimit {
			d.report(report{State: "not answering"})
		}
	case o.redis.loading:
		d.report(report{State: "loading its data"})
	case o.redis.primary:
		d.asPrimary()
	default:
		d.asReplica()
	}
	if o.redis != nil {
		d.answeredAt = o.now
	}
	return d.state, d.actions
}

// decision collects the next state and the actions of a round.
type decision struct {
	state
	observed observation
	actions  []action
}

func (d *decision) do(a action) { d.actions = append(d.actions, a) }

func (d *decision) report(r report) {
	r.Draining = d.observed.draining
	d.do(action{kind: publishReport, report: r})
}

func (d *decision) setServing(want toggle) {
	switch {
	case d.serving == want:
	case want == on:
		d.do(action{kind: startServing})
	default:
		d.do(action{kind: stopServing})
	}
	d.serving = want
}

func (d *decision) setEligible(want toggle) {
	if d.observed.draining {
		want = off
	}
	switch {
	case d.eligible == want:
	case want == on:
		d.do(action{kind: makeEligible})
	default:
		d.do(action{kind: makeIneligible})
	}
	d.eligible = want
}

// rejoin starts Redis as soon as its role is clear. A primary that comes back may have lost its last writes, or all,
// and its replicas would copy that loss. So it leaves its role to a member that has run meanwhile, and takes it again
// only if there is none.
func (d *decision) rejoin() {
	now := d.observed.now
	sentinels := count(d.observed.votes)
	if sentinels.agreeing < quorum || d.noQuorumAt == never {
		d.noQuorumAt = now
	}
	waited := now - d.noQuorumAt
	switch {
	case sentinels.agreeing < quorum:
		d.report(report{State: "waiting for another member"})
	case sentinels.primary != d.self:
		d.do(action{kind: startAsReplica, primary: sentinels.primary})
		d.rejoining = false
		d.answeredAt = now
		d.compareAt = now + primaryWait
	case !d.observed.disk.synced:
		d.report(report{State: "without data, waiting for a primary"})
	case waited < successorWait && hasSuccessor(d.observed.peers):
		d.report(report{State: "waiting for a replica to take over"})
	case waited >= discoveryWait:
		d.do(action{kind: startAsPrimary})
		d.rejoining = false
		d.answeredAt = now
		d.term = sentinels.epoch
	}
}

// hasSuccessor reports whether another member can be promoted, or just has been.
func hasSuccessor(peers map[int]*info) bool {
	for _, peer := range peers {
		if peer.primary || peer.eligible {
			return true
		}
	}
	return false
}

// isAlone reports whether the data of a primary has never been on another member, which therefore cannot take over.
func isAlone(o observation) bool { return !o.disk.replicated && len(o.redis.replicas) == 0 }

// asPrimary lets apps reach this primary only while a quorum of Sentinels names it. Where it stops serving, that is the
// first action, so that no other action can fail before it.
func (d *decision) asPrimary() {
	now, redis := d.observed.now, d.observed.redis
	d.linked = false
	d.compareAt = now + primaryWait

	alone := isAlone(d.observed)
	sentinels := count(d.observed.votes)
	if alone {
		sentinels = tally{vote: vote{primary: d.self}, agreeing: quorum}
	}
	confirmed := sentinels.primary == d.self && sentinels.agreeing >= quorum
	// Without a term, this member has just been promoted, which not all Sentinels know yet.
	replaced := d.term != noTerm && sentinels.epoch > d.term && sentinels.primary != d.self
	if replaced || !confirmed && now-d.confirmedAt > confirmationLimit {
		d.setServing(off)
	}
	d.setEligible(off)
	if !alone && !redis.requiresReplica {
		// Replicas become eligible when they see the requirement, so the mark must be on the disk first.
		d.do(action{kind: markReplicated})
		d.do(action{kind: requireReplica})
	}
	if replaced {
		d.do(action{kind: follow, primary: sentinels.primary}) // Sentinel would take 8 s more to do so
	}
	if confirmed {
		d.term = sentinels.epoch
		d.confirmedAt = now
		d.position = d.position.ofPrimary(d.term, redis, d.observed.unixTime)
		d.do(action{kind: markSynced, position: d.position})
		d.setServing(on)
	}
	if d.serving != on {
		d.report(report{State: "waiting for another member"})
		return
	}
	if now >= d.measureAt {
		d.measureAt = now + measureEvery
		d.lags = lagsOf(redis)
	}
	d.report(report{State: statePrimary, Epoch: d.term, Primary: d.self, Lags: d.lags})
}

func lagsOf(primary *info) map[int]int64 {
	lags := map[int]int64{}
	for number, offset := range primary.replicas {
		lags[number] = max(0, primary.offset-offset) / lagUnit * lagUnit
	}
	return lags
}

// asReplica lets Sentinel promote this replica only if it has current data.
func (d *decision) asReplica() {
	redis := d.observed.redis
	d.setServing(off)
	d.term = noTerm
	sentinel := count(d.observed.votes)
	askedDisks := d.observed.peerDisks != nil
	switch {
	case redis.linkUp && (d.linked || d.copyIsComplete()):
		if askedDisks {
			d.learnAt = d.observed.now + learnEvery
		}
		d.position = d.position.ofReplica(redis, d.observed.peerDisks)
		d.do(action{kind: markSynced, position: d.position})
		d.setEligible(on)
		d.linked = true
		d.report(report{State: stateReplica, Epoch: sentinel.epoch, Primary: redis.follows})
	case redis.linkUp || redis.copying:
		d.report(report{State: "copying the primary's data", Epoch: sentinel.epoch})
	default:
		switch {
		case d.linked:
			d.setEligible(on) // only after a failure is there anything to do
		case askedDisks:
			d.compareAt = d.observed.now + compareEvery
			d.setEligible(toggleOf(hasNewestData(d.observed.disk, d.observed.peerDisks, sentinel.primary)))
		}
		d.report(report{State: "waiting for a primary", Epoch: sentinel.epoch})
	}
}

func toggleOf(wanted bool) toggle {
	if wanted {
		return on
	}
	return off
}

// copyIsComplete reports whether this replica has the primary's data on its disk, and the primary knows that it is not
// alone.
func (d *decision) copyIsComplete() bool {
	redis := d.observed.redis
	primary := d.observed.peers[redis.follows]
	return !redis.rewriting && primary != nil && primary.primary && primary.requiresReplica
}

// hasNewestData decides about a replica that has not seen a primary since its start, as after all machines were off. It
// may take over if the primary stays away or has lost its data, and the third member has nothing newer.
func hasNewestData(own disk, peers map[int]disk, primary int) bool {
	for number, peer := range peers {
		if peer.synced && (number == primary || peer.isNewerThan(own)) {
			return false
		}
	}
	return own.synced && len(peers) > 0
}
