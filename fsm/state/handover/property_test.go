package handover_test

import (
	"testing"
	"time"

	"waypoint/api/copiespb"
)

const (
	seeds = 150
	steps = 800
)

// step lets one thing happen. What the leader believes of the machines may be wrong in any way.
func (m *model) step() {
	at := m.IntN(len(m.nodes))
	n, other := m.nodes[at], m.nodes[m.IntN(len(m.nodes))]
	switch dice := m.IntN(200); {
	case dice < 40:
		m.hear(n, m.IntN(2) == 0)
	case dice < 85 && len(m.network) > 0:
		m.deliver(m.IntN(len(m.network)), m.IntN(10) == 0)
	case dice < 115:
		m.send(n, other)
		m.confirm(n)
	case dice < 145:
		m.write(n)
		m.send(n, other)
		m.confirm(n)
	case dice < 160:
		m.propose(n, [][]*node{m.nodes, m.nodes, m.nodes, {other}, nil}[m.IntN(5)])
	case dice < 165:
		m.place()
	case dice < 167:
		n.crash()
	case dice < 177:
		n.off = false
		clear(m.cut)
	case dice < 181:
		m.cut[[2]string{n.name, []string{"", other.name}[m.IntN(2)]}] = true
	case dice < 195:
		lost := m.IntN(4) == 0
		m.world.Machines[at].Lost = lost
		m.world.Machines[at].Down = lost || m.IntN(10) == 0
		m.world.Machines[at].Emptied = m.IntN(20) == 0
		m.world.Machines[at].GivenUp = lost && len(m.nodes) > 3 && m.IntN(2) == 0
		m.world.Now = m.world.Now.Add(time.Duration(m.IntN(20)) * time.Second)
		m.command(func(*copiespb.Volume) {})
	case dice < 199:
		m.command(func(v *copiespb.Volume) { _ = m.world.Move([]*copiespb.Volume{v}, n.name) })
	case m.IntN(8) == 0:
		m.replace(at)
	}
}

func (m *model) run() {
	for range steps * len(m.nodes) / 3 {
		m.step()
	}
	m.check()
}

// heal ends all faults, and lets everything that is due happen.
func (m *model) heal() {
	clear(m.cut)
	for i, n := range m.nodes {
		n.off = false
		machine := &m.world.Machines[i]
		machine.Down, machine.Lost, machine.Emptied, machine.GivenUp = false, false, false, false
	}
	m.settle()
}

// settle lets everything happen that is due while the faults stay as they are.
func (m *model) settle() {
	for range 12 {
		m.world.Now = m.world.Now.Add(time.Second)
		for _, n := range m.nodes {
			m.hear(n, false)
		}
		for _, n := range m.nodes {
			for _, other := range m.nodes {
				m.send(n, other)
			}
			m.propose(n, m.nodes)
		}
		for len(m.network) > 0 {
			m.deliver(0, false)
		}
		m.place()
	}
	m.check()
}

func TestNoConfirmedWriteIsLost(t *testing.T) {
	checkSeeds(t, 3, 0, seeds)
	checkSeeds(t, 5, 0, seeds)
}

func checkSeeds(t *testing.T, machines int, first uint64, count int) {
	var generations, confirming int
	for seed := first; seed < first+uint64(count); seed++ {
		m := newModelOf(machines, seed, allRules)
		m.run()
		m.heal()
		if m.failure != "" {
			t.Fatalf("seed %d of %d machines: %s: %v", seed, machines, m.failure, m.row())
		}
		// Without a removed machine, some copy has everything, so the volume must come back by itself.
		v := m.row()
		isWell := v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && len(v.GetConfirmers()) == 2 && len(v.GetDeposed()) == 0
		if !isWell && !m.replaced && len(m.confirmed) > 0 {
			t.Fatalf("seed %d of %d machines: the volume does not recover: %v", seed, machines, v)
		}
		generations += len(m.bases)
		confirming += len(m.confirmed)
	}
	if generations < 2*count || confirming < 3*count/2 {
		t.Errorf("the runs have only %d generations, of which %d confirm writes", generations, confirming)
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	// The search begins at a seed that has failed before, which only makes the test quicker.
	for without, first := range map[rule]uint64{waitForCopy: 2, fence: 22, askAll: 5, needConfirmers: 6, compareVersion: 739} {
		failed := false
		for seed := first; seed < 20*seeds && !failed; seed++ {
			m := newModel(seed, without)
			m.run()
			failed = m.failure != ""
		}
		if !failed {
			t.Errorf("no run fails without the rule that %s", without)
		}
	}
}
