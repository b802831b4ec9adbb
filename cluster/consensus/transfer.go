package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/cluster/gossip"
	"waypoint/cluster/raftnet"
	"waypoint/errs"
)

// transferAttempts bounds the nodes that leadership is offered to.
const transferAttempts = 2

// After a transfer has timed out, the library refuses further transfers until its last message to that node
// has failed. So handOver asks again every transferRetry, for at most transferPatience.
const (
	transferPatience = 2 * time.Second
	transferRetry    = 20 * time.Millisecond
)

// transfer implements Consensus.TransferLeadership.
func (l *leadership) transfer() error {
	_, others := l.replica.otherVoters()
	if len(others) == 0 {
		return nil
	}
	candidates := l.candidates(others)
	if len(candidates) == 0 {
		return errs.New(errs.Conflict, "no other voter responds to the leader")
	}
	var failed []error
	for _, id := range candidates[:min(len(candidates), transferAttempts)] {
		err := l.handOver(id)
		if err == nil {
			return nil
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// transferTo implements Consensus.TransferLeadershipTo.
func (l *leadership) transferTo(id string) error {
	_, others := l.replica.otherVoters()
	term := l.leading()
	switch {
	case !slices.Contains(others, id):
		return errs.New(errs.Conflict, "node %s cannot lead: it has no vote", id)
	case slices.Contains(l.candidates(others), raft.ServerID(id)):
		return l.handOver(raft.ServerID(id))
	case term == nil || time.Since(term.since) < l.replica.ContactWindow():
		return errs.New(errs.Unavailable, "the leader has not heard from node %s yet", id)
	default:
		return errs.New(errs.Conflict, "node %s cannot lead: it does not respond to the leader", id)
	}
}

// handOver transfers leadership to a node. It returns nil once this node does not lead.
func (l *leadership) handOver(id raft.ServerID) error {
	deadline := time.Now().Add(transferPatience)
	for {
		err := l.replica.Raft.LeadershipTransferToServer(id, raft.ServerAddress(id)).Error()
		switch {
		case err == nil || l.replica.Raft.State() != raft.Leader:
			return nil
		case !errors.Is(err, raft.ErrLeadershipTransferInProgress) || time.Now().After(deadline):
			return fmt.Errorf("transfer leadership to %s: %w", id, err)
		}
		<-time.After(transferRetry)
	}
}

// candidates returns the voters that answer, the most caught-up first and the nodes to avoid last.
// Raft could choose by itself, but in an idle cluster it may choose a node that has died.
func (l *leadership) candidates(voters []string) (out []raft.ServerID) {
	contact := make(map[raft.ServerID]raftnet.Contact)
	for _, id := range voters {
		// The library would wait for a node that does not answer, and refuse to transfer
		// to any other node meanwhile.
		if l.replica.InContact(id, time.Now()) && l.gossip.State(id) != gossip.Left {
			id := raft.ServerID(id)
			contact[id], _ = l.replica.Transport.Contact(id)
			out = append(out, id)
		}
	}
	slices.SortFunc(out, func(a, b raft.ServerID) int {
		return cmp.Or(
			cmp.Compare(l.reluctance(a), l.reluctance(b)),
			cmp.Compare(contact[b].LastLog, contact[a].LastLog),
			contact[b].At.Compare(contact[a].At),
			cmp.Compare(a, b),
		)
	})
	return out
}

// reluctance is 1 for a node that should not lead, otherwise 0.
func (l *leadership) reluctance(id raft.ServerID) int {
	if l.avoid != nil && l.avoid(string(id)) {
		return 1
	}
	return 0
}
