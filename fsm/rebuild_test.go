package fsm_test

import (
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// wantGivenUp checks whether the data on a machine is to be rebuilt now.
func (m *machine) wantGivenUp(name string, want bool) {
	m.Helper()
	tx := m.store.Read()
	if got := tx.IsGivenUp(tx.Machine(name), m.now); got != want {
		at, obstacle := tx.RebuildAt(tx.Machine(name))
		m.Errorf("at %s, machine %s is given up: %t, want %t (from %s, obstacle %q)", m.now, name, got, want, at, obstacle)
	}
}

func TestALostMachineIsGivenUpAfterTheStatedTime(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c", "d")
	m.lose("a")
	m.pass(state.RebuildAfter - time.Minute)
	m.wantGivenUp("a", false)

	m.pass(time.Minute)
	m.wantGivenUp("a", true)
	m.wantGivenUp("b", false)

	m.lose()
	m.wantGivenUp("a", false)
}

func TestThreeMachinesGiveUpNone(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c")
	m.lose("a")
	m.pass(24 * time.Hour)
	m.wantGivenUp("a", false)
}

func TestAMachineInMaintenanceIsNeverGivenUp(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c", "d", "e")
	m.ok(m.drain("a", manual))
	m.lose("a")
	m.pass(24 * time.Hour)
	m.wantGivenUp("a", false)
}

func TestARebuildWaitsForTheDrainOfAnotherMachine(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c", "d", "e")
	m.ok(m.drain("b", manual))
	m.lose("a")
	m.pass(state.RebuildAfter)
	m.wantGivenUp("a", false)

	// That drain will not end.
	m.lose("a", "b")
	m.wantGivenUp("a", true)
}

func TestOnlyFiveMachinesDrainAnImpairedOneBesideMaintenance(t *testing.T) {
	drainBesideMaintenance := func(m *machine) *commandpb.Result {
		m.ok(m.drain("a", manual))
		impaired := &commandpb.MachineHealth_Condition{Impairment: &machinepb.Impairment{}}
		m.ok(m.lead(&commandpb.MachineHealth{Conditions: map[string]*commandpb.MachineHealth_Condition{"b": impaired}}))
		return m.lead(drainCommand("b", machinepb.Drain_REASON_IMPAIRED, false))
	}

	five := newShop(t).withMachines("a", "b", "c", "d", "e")
	five.ok(drainBesideMaintenance(five))
	if got := five.store.Read().MachinesWithDrains(); len(got) != 2 {
		t.Errorf("%d machines have a drain, want 2", len(got))
	}

	for _, names := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d"}} {
		m := newShop(t).withMachines(names...)
		m.refused(errs.StaleAttempt, drainBesideMaintenance(m))
	}
}

func TestNoJobLearnsOfAFailedMachineBeforeTheUpgradeIsFinalized(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c", "d")
	m.lose("a")
	hasFailed := func() bool { return members.Hosts(m.store.Read(), m.now).Machine("a").GetFailed() }
	if !hasFailed() {
		t.Error("the lost machine has not failed")
	}

	entry := m.store.Begin()
	entry.Command().SetNodeVersion(9)
	entry.Commit(m.index, m.now)
	if hasFailed() {
		t.Error("the machine has failed for a job, which would add a member that release 0.7 does not know")
	}
}
