package state

import (
	"time"

	"waypoint/api/machinepb"
)

const (
	// A machine resumes from an automatic drain when it has been healthy for firstProbation. That time doubles with each
	// relapse.
	firstProbation   = time.Minute
	longestProbation = time.Hour
	// RelapseWindow is how long after an automatic drain has begun the next one counts as a relapse.
	RelapseWindow = 3 * time.Hour
)

// Probation returns how long a machine must be healthy before its automatic drain ends.
func Probation(m *machinepb.Machine) time.Duration {
	const doublings = 6 // They exceed longestProbation.
	return min(firstProbation<<min(m.GetRelapses(), doublings), longestProbation)
}

// MayDrainAutomatically reports whether a machine is impaired, and nothing speaks against its drain.
func (tx *Tx) MayDrainAutomatically(m *machinepb.Machine) bool {
	return m.GetImpairment() != nil && tx.AutomaticDrainObstacle(m) == ""
}

// AutomaticDrainObstacle says why an impaired machine is not drained automatically, or returns "".
func (tx *Tx) AutomaticDrainObstacle(m *machinepb.Machine) string {
	switch {
	case tx.MachineSettings().GetAutomaticDrainsOff():
		return "automatic drains are off"
	case m.GetImpairment().GetOverruled():
		return "an admin has resumed it"
	case !tx.HasMajorityWithout(m):
		return "too few healthy machines would be left"
	}

	// Five machines can spare a second one, so that maintenance keeps no site on a machine that has failed.
	isDrained := func(other *machinepb.Machine) bool {
		return other.GetDrain() != nil && other.GetDrain().GetPhase() != machinepb.Drain_PHASE_RESUMING
	}
	hasRoom := tx.Meta().NodeVersion >= 10 && tx.hasMajorityWithout(m, isDrained)
	for _, holder := range tx.MachinesWithDrains() {
		if isDrained(holder) && (!hasRoom || holder.GetName() == m.GetName()) {
			return "machine " + holder.GetName() + " is drained"
		}
	}
	return ""
}

// HasMajorityWithout reports whether most machines are healthy, and most of those with servers, without counting m.
func (tx *Tx) HasMajorityWithout(m *machinepb.Machine) bool {
	return tx.hasMajorityWithout(m, func(*machinepb.Machine) bool { return false })
}

// hasMajorityWithout is HasMajorityWithout, and does not count some further machines either.
func (tx *Tx) hasMajorityWithout(m *machinepb.Machine, isOut func(*machinepb.Machine) bool) bool {
	var ofAll, ofServers int // by how many the healthy ones outnumber the others
	for _, other := range tx.Machines() {
		vote := 1
		if other.GetName() == m.GetName() || !StatusOf(other).IsHealthy() || isOut(other) {
			vote = -1
		}

		ofAll += vote
		if other.GetServer() != "" {
			ofServers += vote
		}
	}
	return ofAll > 0 && (ofServers > 0 || m.GetServer() == "")
}
