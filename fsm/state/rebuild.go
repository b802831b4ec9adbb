package state

import (
	"time"

	"waypoint/api/machinepb"
)

// This file says how many failures the data of sites should survive, and when the data on a failed machine is rebuilt.

const (
	// RebuildAfter is how long a machine must have failed before others get copies and members in the place of its own.
	// A crash and a boot take less time, and then need no full copy.
	RebuildAfter = 5 * time.Minute
	// rebuildAfterPlanned takes its place for a machine that has not returned from a reboot, a shutdown or an upgrade.
	rebuildAfterPlanned = 10 * time.Minute

	// serversForTwo is the size of the smallest cluster whose quorum survives two failures.
	serversForTwo = 5
	// machinesForRebuild is the size of the smallest cluster that has a machine beside the three copies of its data.
	machinesForRebuild = 4
)

// ToleratedFailures returns how many machines can be lost at once without the loss of a confirmed write, if the cluster
// has machines for the copies: 1 or 2. More would not help, because a failover needs the quorum of the servers.
func (tx *Tx) ToleratedFailures() int {
	servers := 0
	for m := range tx.tables.machines.ascend(tx, primary, nil) {
		if m.GetServer() != "" {
			servers++
		}
	}

	if servers < serversForTwo || tx.Meta().NodeVersion < 10 {
		return 1
	}
	return 2
}

// RebuildAt returns from when the copies and members on a machine are rebuilt on others, and what holds that up. The
// time is zero if the machine has not failed, if an admin has drained it, or if the cluster is too small.
func (tx *Tx) RebuildAt(m *machinepb.Machine) (at time.Time, obstacle string) {
	status := StatusOf(m)
	if !status.Lost && !status.DrainedForFault {
		return time.Time{}, ""
	}

	drain := m.GetDrain()
	isInMaintenance := drain.GetReason() == machinepb.Drain_REASON_MANUAL || drain.GetStays()
	if isInMaintenance || tx.Meta().NodeVersion < 10 || len(tx.Machines()) < machinesForRebuild {
		return time.Time{}, ""
	}

	since := m.GetDownSince()
	if status.DrainedForFault {
		since = m.GetImpairment().GetSince()
	}
	delay := RebuildAfter
	if drain != nil && !drain.IsAutomatic() {
		delay = rebuildAfterPlanned
	}
	return since.AsTime().Add(delay), tx.plannedWork()
}

// IsGivenUp reports whether the copies and members on a machine are to be rebuilt now.
func (tx *Tx) IsGivenUp(m *machinepb.Machine, now time.Time) bool {
	at, obstacle := tx.RebuildAt(m)
	return !at.IsZero() && obstacle == "" && !now.Before(at)
}

// plannedWork names the work during which machines restart or data moves, or returns "". A machine that stays drained,
// or that has failed meanwhile, must not hold up a rebuild for weeks.
func (tx *Tx) plannedWork() string {
	if tx.PatchRound().Runs() {
		return "the round of reboots"
	}

	m := tx.MachineWithDrain()
	drain := m.GetDrain()
	isAtRest := drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
	if drain == nil || drain.IsAutomatic() || isAtRest || !StatusOf(m).IsHealthy() {
		return ""
	}
	return "the drain of machine " + m.GetName()
}
