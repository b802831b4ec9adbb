package handover_test

import (
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
)

// The model has the real decisions, and stand-ins for the machine services and the edge that follow the protocol.

// files is a set of writes. A value is never changed.
type files = *big.Int

func hasAll(f, wanted files) bool { return new(big.Int).AndNot(wanted, f).Sign() == 0 }

type round struct {
	name  *copiespb.Round
	files files
}

// node is a machine with its machine service.
type node struct {
	name   string
	off    bool
	rounds []round // on its disk, oldest first
	// live is what its apps write to, and generation is the one in which they do.
	live       files
	generation uint64

	// A restart loses the remaining fields.
	view     *copiespb.Volume // the last row that it has heard of
	heard    int              // that row's place in the history
	writes   bool
	waiting  []int            // the writes whose answers the edge holds
	covered  map[string]files // what each copy has said that it has
	possible []quorum         // those that the cluster has recorded, or may still record
	version  uint64
	certain  bool // no earlier process can have proposed a set that is still on its way
}

// quorum is a set of confirmers, and how many of them a write waits for.
type quorum struct {
	confirmers []string
	acks       int
}

func quorumOf(v *copiespb.Volume) quorum {
	return quorum{v.GetConfirmers(), min(v.Acknowledgments(), len(v.GetConfirmers()))}
}

// message is a call on its way to the servers.
type message struct {
	from  *node
	apply func(v *copiespb.Volume)
}

// rule is one that a run can do without.
type rule string

const (
	allRules       rule = ""
	waitForCopy    rule = "an answer waits for a copy"
	fence          rule = "a copy refuses an older generation"
	askAll         rule = "a takeover asks all confirmers"
	needConfirmers rule = "a takeover needs confirmers"
	compareVersion rule = "confirmers are set by compare-and-set"
	waitForTwo     rule = "an answer waits for as many copies as the cluster has recorded"
	askServers     rule = "a writer with too few confirmers asks the servers"
)

type model struct {
	*rand.Rand
	without rule
	world   handover.World
	history []*copiespb.Volume
	nodes   []*node
	cut     map[[2]string]bool // from and to; "" stands for the servers
	network []message
	small   []*node // the side of a partition whose further calls reach no server

	integrity map[string]*copiespb.Integrity // what each machine reports

	sequence  uint64
	writes    int
	confirmed map[uint64]files // by generation
	bases     map[uint64]files // with which each generation began
	writers   map[uint64]*node
	failure   string
	replaced  bool
}

func newModel(seed uint64, without rule) *model { return newModelOf(3, seed, without) }

// newModelOf returns a cluster of some machines, which all have servers.
func newModelOf(machines int, seed uint64, without rule) *model {
	m := &model{
		Rand:      rand.New(rand.NewPCG(seed, 0)),
		without:   without,
		world:     handover.World{Now: time.Unix(1e9, 0), Mounted: map[string]bool{"v": true}},
		cut:       map[[2]string]bool{},
		integrity: map[string]*copiespb.Integrity{},
		confirmed: map[uint64]files{},
		bases:     map[uint64]files{},
		writers:   map[uint64]*node{},
	}
	m.world.ToleratesTwo = machines >= 5
	for _, name := range strings.Split("abcde", "")[:machines] {
		m.nodes = append(m.nodes, &node{name: name})
		m.world.Machines = append(m.world.Machines, handover.Machine{Name: name, Storable: true, Working: true})
	}
	m.history = []*copiespb.Volume{{Id: "v", Options: &copiespb.Options{Copies: 3}}}
	m.command(func(v *copiespb.Volume) { _ = m.world.Create(v, nil) })
	return m
}

func (m *model) row() *copiespb.Volume { return m.history[len(m.history)-1] }

// command changes the row as a command of the state machine does.
func (m *model) command(change func(*copiespb.Volume)) {
	v := proto.CloneOf(m.row())
	change(v)
	if m.without == askAll && v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && len(v.Confirmers) > 1 {
		v.Confirmers = v.Confirmers[:1]
	}
	if m.without == needConfirmers && len(v.Confirmers) == 0 && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE {
		_ = m.world.Force([]*copiespb.Volume{v}, "") // It refuses while the writer answers.
	}
	v = handover.Next(m.world, []*copiespb.Volume{v})[0]
	if !proto.Equal(v, m.row()) {
		m.history = append(m.history, v)
	}
}

func (m *model) reaches(from, to *node) bool {
	return !from.off && !to.off && !m.cut[[2]string{from.name, to.name}]
}

func (m *model) reachesServers(n *node) bool { return !n.off && !m.cut[[2]string{n.name, ""}] }

func (n *node) find(name *copiespb.Round) (round, bool) {
	at := slices.IndexFunc(n.rounds, func(r round) bool { return r.name.Compare(name) == 0 })
	if at < 0 {
		return round{}, false
	}
	return n.rounds[at], true
}

func (n *node) newest() round {
	if len(n.rounds) == 0 {
		return round{}
	}
	return n.rounds[len(n.rounds)-1]
}

func (n *node) store(r round) {
	if _, has := n.find(r.name); !has {
		n.rounds = append(n.rounds, r)
		slices.SortFunc(n.rounds, func(a, b round) int { return a.name.Compare(b.name) })
	}
}

func (m *model) takeRound(n *node) round {
	if last := n.newest(); last.name.GetGeneration() == n.generation && last.files.Cmp(n.live) == 0 {
		return last
	}
	m.sequence++
	r := round{&copiespb.Round{Generation: n.generation, Sequence: m.sequence}, n.live}
	n.store(r)
	return r
}

// hear tells a machine of a row. The first one after a restart is the newest, and later ones may be late.
func (m *model) hear(n *node, late bool) {
	if !m.reachesServers(n) {
		return
	}
	at := len(m.history) - 1
	if late && n.view != nil {
		at = n.heard + m.IntN(at-n.heard+1)
	}
	v := m.history[at]
	n.view, n.heard = v, at
	if n.live != nil && n.generation != v.GetGeneration() {
		m.takeRound(n)
		n.live, n.writes, n.waiting = nil, false, nil
	}
	isWriter := v.GetWriter() == n.name && v.Holder(n.name) != nil && v.GetPhase() != copiespb.Volume_PHASE_HANDOVER
	if isWriter && !n.writes {
		m.open(n)
	}
	if n.writes && v.GetConfirmersVersion() != n.version {
		n.possible, n.version, n.certain = []quorum{quorumOf(v)}, v.GetConfirmersVersion(), true
	}
	m.report(n)
}

func (m *model) open(n *node) {
	v := n.view
	if n.live == nil {
		base, has := n.find(v.GetBase())
		if v.GetBase() == nil && len(n.rounds) == 0 {
			base, has = round{files: new(big.Int)}, true
		}
		if !has {
			return
		}
		if other := m.writers[v.GetGeneration()]; other != nil {
			m.failure = "two machines write in one generation"
		}
		n.live, n.generation = base.files, v.GetGeneration()
		m.writers[n.generation], m.bases[n.generation] = n, base.files
		m.takeRound(n)
	}
	n.writes, n.certain = true, false
	n.covered = map[string]files{}
	n.possible, n.version = []quorum{quorumOf(v)}, v.GetConfirmersVersion()
}

func (m *model) report(n *node) {
	v := n.view
	if v.Holder(n.name) == nil {
		return
	}
	holding := &copiespb.Holding{Generation: v.GetGeneration(), Writing: n.writes, Integrity: m.integrity[n.name]}
	_, hasHanded := n.find(v.GetHandover().GetRound())
	switch inHandover := v.GetPhase() == copiespb.Volume_PHASE_HANDOVER; {
	case v.Holder(n.name).GetLeaving() && !slices.Contains(v.GetConfirmers(), n.name) && !inHandover:
		n.rounds, holding.Deleted = nil, true
	case inHandover && hasHanded:
		holding.Round = v.GetHandover().GetRound()
	case inHandover || v.GetWriter() != n.name:
		holding.Round = n.newest().name
	default:
		holding.Broken = !n.writes
	}
	if !proto.Equal(holding, v.Holder(n.name).GetHolding()) {
		m.network = append(m.network, message{n, func(v *copiespb.Volume) { _ = m.world.Report(v, n.name, holding) }})
	}
}

// write lets an app write, once the volume has been in use. The edge holds the app's answer.
func (m *model) write(n *node) {
	isDeployed := n.view.GetPhase() != copiespb.Volume_PHASE_OPENING || n.view.GetBase() != nil
	if n.writes && isDeployed {
		m.writes++
		n.live = new(big.Int).SetBit(n.live, m.writes, 1)
		n.waiting = append(n.waiting, m.writes)
	}
}

// send lets a writer, or the source of a handover, send a round to another machine.
func (m *model) send(from, to *node) bool {
	v, theirs := from.view, to.view
	if from == to || !m.reaches(from, to) || v.Holder(to.name) == nil || theirs.Holder(to.name) == nil {
		return false
	}
	sameGeneration := theirs.GetGeneration() == v.GetGeneration()
	inHandover := theirs.GetPhase() == copiespb.Volume_PHASE_HANDOVER
	if from.writes && (m.without == fence || (sameGeneration && !inHandover)) {
		r := m.takeRound(from)
		to.store(r)
		from.covered[to.name] = r.files
		return true
	}
	r, has := from.find(v.GetHandover().GetRound())
	if has && sameGeneration && inHandover && theirs.GetHandover().GetSource() == from.name {
		to.store(r)
		m.report(to)
	}
	return false
}

// propose lets a writer ask for those of some machines as its confirmers that it can bring up to date.
func (m *model) propose(n *node, machines []*node) {
	if !n.writes || slices.Contains(m.small, n) {
		return
	}
	request := &copiespb.SetConfirmersRequest{Generation: n.generation, ConfirmersVersion: n.version}
	for _, other := range machines {
		if !n.view.Holder(other.name).GetLeaving() && m.send(n, other) {
			request.Confirmers = append(request.Confirmers, other.name)
		}
	}
	request.Acks = min(n.view.GetWantedAcks(), uint32(len(request.GetConfirmers())))
	n.possible = append(n.possible, quorumOf(&copiespb.Volume{Confirmers: request.GetConfirmers(), Acks: request.GetAcks()}))
	m.network = append(m.network, message{n, func(v *copiespb.Volume) {
		if m.without == compareVersion {
			request.ConfirmersVersion = v.GetConfirmersVersion()
		}
		_ = handover.SetConfirmers(v, n.name, request)
	}})
}

// confirm lets the edge give the answers whose writes are safe.
func (m *model) confirm(n *node) {
	n.waiting = slices.DeleteFunc(n.waiting, func(write int) bool {
		if !m.isSafe(n, write) && m.without != waitForCopy {
			return false
		}
		before := m.confirmed[n.generation]
		if before == nil {
			before = new(big.Int)
		}
		m.confirmed[n.generation] = new(big.Int).SetBit(before, write, 1)
		return true
	})
}

func (m *model) isSafe(n *node, write int) bool {
	lacks := func(name string) bool { return n.covered[name] == nil || n.covered[name].Bit(write) == 0 }
	mostAcks := 0
	for _, q := range n.possible {
		needed := q.acks
		if m.without == waitForTwo {
			needed = min(needed, 1)
		}
		if len(slices.DeleteFunc(slices.Clone(q.confirmers), lacks)) < needed {
			return false
		}
		mostAcks = max(mostAcks, q.acks)
	}

	if mostAcks == 0 || (mostAcks < int(n.view.GetWantedAcks()) && m.without != askServers) {
		m.takeRound(n)
		return n.certain && m.reachesServers(n) && m.row().GetGeneration() == n.generation
	}
	return n.certain
}

// deliver lets one of the calls arrive, or loses it.
func (m *model) deliver(at int, lose bool) {
	call := m.network[at]
	m.network = slices.Delete(m.network, at, at+1)
	if !lose && slices.Contains(m.nodes, call.from) { // The token of a removed machine is revoked.
		m.command(call.apply)
	}
}

// crash cuts the power of a machine, which loses what it has not synced.
func (n *node) crash() {
	if n.live != nil {
		n.live = n.newest().files
	}
	*n = node{name: n.name, off: true, rounds: n.rounds, live: n.live, generation: n.generation}
}

// replace removes a machine, and adds an empty one of the same name.
func (m *model) replace(at int) {
	name := m.nodes[at].name
	m.nodes[at] = &node{name: name}
	m.replaced = true
	m.command(func(v *copiespb.Volume) { handover.Forget(v, name) })
}

func (m *model) place() {
	m.command(func(v *copiespb.Volume) { m.world.Placed(v, v.GetGeneration(), v.GetWriter()) })
}

// check looks for a generation that began without a write which an earlier writer has confirmed, then or later.
func (m *model) check() {
	for generation, confirmed := range m.confirmed {
		for later, base := range m.bases {
			if later > generation && !hasAll(base, confirmed) {
				m.failure = "a confirmed write is missing"
			}
		}
	}
}
