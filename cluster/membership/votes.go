package membership

import "slices"

// candidate is what the leader knows of a server when it decides who votes.
type candidate struct {
	id      string
	votes   bool
	healthy bool // it responds, and has nearly all of the log
	ready   bool // it has no vote, and has been healthy for long enough to get one
	dead    bool // both gossip and Raft have missed it for a while

	drained        bool // the server is about to stop
	machineDrained bool // its machine has a drain, which reaches the server last
	// The role of its machine in the swarm. Both are false while that role is not known.
	manager, worker bool
}

type voteAction int

const (
	keepVotes voteAction = iota
	promote
	demote
	demoteDead
	transferLeadership
)

// voteChange is one step toward the voters that the cluster should have.
type voteChange struct {
	action voteAction
	id     string
}

// nextVoteChange decides who votes. Unless avoidTwo is set, that is every server.
//
// Two voters stop when either of them fails, so with avoidTwo a cluster only passes through that number: between one
// voter and three, and when the only vote moves to another server. A dead voter keeps its vote, with which
// it could restore a quorum, unless the cluster is certain to bear more failures without that.
func nextVoteChange(leader candidate, others []candidate, avoidTwo bool) voteChange {
	var voters, ready []candidate
	for _, c := range others {
		if c.votes {
			voters = append(voters, c)
		} else if c.ready {
			ready = append(ready, c)
		}
	}

	// A successor's vote beside that of a dead server would raise the quorum. So does the last of an even number of votes.
	total := 1 + len(voters)
	dead := slices.IndexFunc(voters, func(c candidate) bool { return c.dead })
	if dead >= 0 && total >= 3 && (len(ready) > 0 || total%2 == 0) {
		return voteChange{demoteDead, voters[dead].id}
	}

	reachesThree := 1+len(voters)+len(ready) >= 3
	isNearlyReady := func(c candidate) bool { return !c.votes && c.healthy }
	switch {
	case len(ready) > 0 && (reachesThree || !avoidTwo):
		return voteChange{promote, ready[0].id}
	case reachesThree || !avoidTwo:
		return voteChange{}
	case len(ready) == 1 && shouldSucceed(ready[0], leader):
		return voteChange{promote, ready[0].id}
	case len(voters) == 0, slices.ContainsFunc(others, isNearlyReady):
		return voteChange{}
	case shouldSucceed(voters[0], leader):
		return voteChange{transferLeadership, voters[0].id}
	}
	return voteChange{demote, voters[0].id}
}

// shouldSucceed reports whether the only vote should move from the leader to another server. It belongs on the machine
// that manages the swarm, because a takeover needs both, and the loss of either machine would otherwise prevent it.
func shouldSucceed(other, leader candidate) bool {
	if !other.healthy || other.drained || other.machineDrained {
		return false
	}
	return leader.drained || (other.manager && leader.worker)
}
