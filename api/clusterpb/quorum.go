package clusterpb

import "slices"

// Votes reports whether the server has a vote.
func (m *Member) Votes() bool { return m.GetSuffrage() == "voter" }

// Responds reports whether the server answers the leader, or without a leader the node that has listed it.
func (m *Member) Responds() bool {
	if m.GetHealth() == nil { // Releases before 0.7 only tell what gossip says.
		return m.GetGossip() == "alive"
	}
	return m.GetHealth().GetResponds()
}

// IsHealthy reports whether the server responds, and keeps up with the log.
func (m *Member) IsHealthy() bool { return m.Responds() && !m.GetHealth().GetBehind() }

// HasLeader reports whether the node that has listed the members knows of a leader.
func HasLeader(members []*Member) bool { return slices.ContainsFunc(members, (*Member).GetLeader) }

// ViewMayBeOld is what a node without a leader says about its view of the servers.
const ViewMayBeOld = "This server has no leader, so its view may be old: if the others reach each other, they still work."

// Quorum counts the voting servers for display and for advice. Raft does its own counting.
type Quorum struct {
	Voters int
	Up     int // the voters that are healthy
}

// QuorumOf counts the voters among members.
func QuorumOf(members []*Member) Quorum {
	var q Quorum
	for _, m := range members {
		q.Count(m.Votes(), m.IsHealthy())
	}
	return q
}

// Count adds a server.
func (q *Quorum) Count(votes, responds bool) {
	if !votes {
		return
	}
	q.Voters++
	if responds {
		q.Up++
	}
}

// Needed returns how many voters must be up.
func (q Quorum) Needed() int { return q.Voters/2 + 1 }

// Spare returns how many more voters may fail. It is negative without a quorum.
func (q Quorum) Spare() int { return q.Up - q.Needed() }

// OnlyVoter returns the server that votes alone because the cluster has more than one server, but not three that
// respond. It returns nil for any other cluster.
func OnlyVoter(members []*Member) *Member {
	var voter *Member
	responding := 0
	for _, m := range members {
		if m.Votes() {
			voter = m
		}
		if m.Responds() {
			responding++
		}
	}
	if len(members) < 2 || responding >= 3 || QuorumOf(members).Voters != 1 {
		return nil
	}
	return voter
}

// StandsBy reports whether a server follows the OnlyVoter of members, and so is not expected to get a vote.
func (m *Member) StandsBy(members []*Member) bool {
	return m.GetSuffrage() == "nonvoter" && OnlyVoter(members) != nil
}

// RestartInterrupts reports whether the cluster has no quorum while one of its servers restarts, even after a drain.
func RestartInterrupts(members []*Member) bool {
	return QuorumOf(members).Voters < 3 && OnlyVoter(members) == nil
}
