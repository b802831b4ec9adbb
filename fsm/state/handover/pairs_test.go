package handover_test

import (
	"slices"
	"testing"

	"waypoint/api/copiespb"
)

// work lets the machines take some steps without a further fault. Writers keep all copies that they can reach.
func (m *model) work(steps int) {
	for range steps {
		n, other := m.nodes[m.IntN(len(m.nodes))], m.nodes[m.IntN(len(m.nodes))]
		switch dice := m.IntN(10); {
		case dice < 2:
			m.hear(n, m.IntN(2) == 0)
		case dice < 4 && len(m.network) > 0:
			m.deliver(m.IntN(len(m.network)), false)
		case dice < 9:
			m.write(n)
			m.send(n, other)
			m.confirm(n)
		default:
			m.proposeAllThatAreUp(n)
		}
	}
}

// proposeAllThatAreUp proposes nothing while a copy that is up has yet to hear of the generation, as a writer waits.
func (m *model) proposeAllThatAreUp(n *node) {
	lags := func(other *node) bool {
		isCopy := other != n && n.view.Holder(other.name) != nil && m.reaches(n, other)
		return isCopy && !m.send(n, other)
	}
	if n.writes && !slices.ContainsFunc(m.nodes, lags) {
		m.propose(n, m.nodes)
	}
}

// cutOff leaves some machines with each other, and without the servers.
func (m *model) cutOff(small ...*node) {
	m.small = small
	for _, n := range small {
		m.cut[[2]string{n.name, ""}] = true
		for _, other := range m.nodes {
			isAcross := !slices.Contains(small, other)
			m.cut[[2]string{n.name, other.name}], m.cut[[2]string{other.name, n.name}] = isAcross, isAcross
		}
	}
	m.network = slices.DeleteFunc(m.network, func(call message) bool { return slices.Contains(small, call.from) && m.IntN(2) == 0 })
}

// miss lets the leader notice that a machine has failed.
func (m *model) miss(n *node) {
	machine := &m.world.Machines[slices.Index(m.nodes, n)]
	machine.Down, machine.Lost = true, true
	m.command(func(*copiespb.Volume) {})
}

// busyFive returns five machines in the middle of their work, with the volume on any three of them.
func busyFive(seed uint64, without rule) *model {
	m := newModelOf(5, seed, without)
	m.settle()
	m.Shuffle(len(m.nodes), func(i, j int) {
		m.nodes[i], m.nodes[j] = m.nodes[j], m.nodes[i]
		m.world.Machines[i], m.world.Machines[j] = m.world.Machines[j], m.world.Machines[i]
	})
	m.command(func(v *copiespb.Volume) {
		_ = m.world.Move([]*copiespb.Volume{v}, v.GetHolders()[m.IntN(3)].GetMachine())
	})
	m.settle()
	m.work(60)
	return m
}

// confirmsWrite reports whether a machine confirms a new write now.
func (m *model) confirmsWrite(n *node) bool {
	if !n.writes {
		return false
	}

	m.write(n)
	for _, other := range m.nodes {
		m.send(n, other)
	}
	m.confirm(n)
	return !slices.Contains(n.waiting, m.writes)
}

// failPair breaks two machines at once, in turn or by a partition. It returns what has gone wrong then, or "".
func (m *model) failPair(first, second *node) string {
	isPartition := m.IntN(3) == 0
	if isPartition {
		m.cutOff(first, second)
	} else {
		first.crash()
	}

	events := []func(){func() { m.miss(first) }, func() {
		if !isPartition {
			second.crash()
		}
	}}
	m.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	for _, event := range append(events, func() { m.miss(second) }) {
		m.work(m.IntN(2) * m.IntN(80))
		event()
	}
	m.work(40)
	m.settle()

	writer := m.nodes[slices.IndexFunc(m.nodes, func(n *node) bool { return n.name == m.row().GetWriter() })]
	switch {
	case m.failure != "":
		return m.failure
	case writer == first || writer == second || !m.confirmsWrite(writer):
		return "the volume takes no writes"
	case m.confirmsWrite(first) || m.confirmsWrite(second):
		return "the small side confirms a write"
	}

	m.small = nil
	m.heal()
	return m.failure
}

func TestAnyTwoOfFiveMachinesCanFail(t *testing.T) { checkPairs(t, 0, 20) }

func checkPairs(t *testing.T, firstSeed uint64, count int) {
	for seed := firstSeed; seed < firstSeed+uint64(count); seed++ {
		for first := range 5 {
			for second := range 5 {
				if first == second {
					continue
				}

				m := busyFive(seed, allRules)
				pair := []string{m.nodes[first].name, m.nodes[second].name}
				if failure := m.failPair(m.nodes[first], m.nodes[second]); failure != "" {
					t.Fatalf("seed %d, without %v: %s: %v", seed, pair, failure, m.row())
				}
			}
		}
	}
}

func TestTwoFailuresLoseWritesThatWaitForOneCopy(t *testing.T) {
	for seed := range uint64(200) {
		m := busyFive(seed, waitForTwo)
		if m.failPair(m.nodes[0], m.nodes[1]) == "a confirmed write is missing" {
			return
		}
	}
	t.Errorf("no run loses a write without the rule that %s", waitForTwo)
}

func TestTheSmallSideConfirmsNothingThatAForcedTakeoverDiscards(t *testing.T) {
	for without, wantsConfirmation := range map[rule]bool{allRules: false, askServers: true} {
		m := newModelOf(5, 1, without)
		m.settle()
		writer, confirmer := m.nodes[0], m.nodes[1]
		m.hear(writer, false)
		m.propose(writer, []*node{confirmer})
		m.deliver(0, false)
		m.hear(writer, false)
		if !m.confirmsWrite(writer) {
			t.Fatalf("the writer confirms nothing while its second copy lags: %v", m.row())
		}

		m.cutOff(writer, confirmer)
		if got := m.confirmsWrite(writer); got != wantsConfirmation {
			t.Errorf("without the rule %q, the small side confirms: %t, want %t", without, got, wantsConfirmation)
		}
	}
}
