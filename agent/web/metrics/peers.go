package metrics

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/cluster/consensus"
)

// peers is what only the leader knows of the other nodes. On the others these metrics have
// no values.
func (c Config) peers() []family {
	return []family{
		gauges("waypoint_raft_peer_last_contact_seconds", "Time since another node answered this leader.", func(emit emit) {
			for _, p := range c.followers() {
				emit(time.Since(p.answered).Seconds(), p.name)
			}
		}, "peer"),
		gauges("waypoint_raft_peer_lag_entries", "Log entries that another node lacked when it last answered this leader.", func(emit emit) {
			newest := c.Cluster.Consensus.Replica.Raft.LastIndex()
			for _, p := range c.followers() {
				if p.lastLog > 0 { // else it has not answered yet
					emit(float64(newest-min(newest, p.lastLog)), p.name)
				}
			}
		}, "peer"),
		gauges("waypoint_raft_voters", "Nodes that vote, whether they are up or not.", func(emit emit) {
			if voters, _ := c.voters(); voters > 0 {
				emit(float64(voters))
			}
		}),
		gauges("waypoint_raft_failure_tolerance", "How many more voters can fail before the cluster has no quorum.", func(emit emit) {
			if voters, up := c.voters(); voters > 0 {
				emit(float64(up - consensus.Majority(voters)))
			}
		}),
	}
}

// follower is another node as this leader sees it.
type follower struct {
	name     string
	votes    bool
	up       bool
	answered time.Time // or when this node began to lead, if that was later
	lastLog  uint64    // newest entry that it has
}

// followers returns the other nodes of Raft's configuration; none unless this node leads.
func (c Config) followers() []follower {
	term := c.Cluster.Consensus.Leading()
	if term == nil {
		return nil
	}
	replica, nodes, now := c.Cluster.Consensus.Replica, c.Store.Read(), time.Now()
	var all []follower
	for _, s := range replica.Servers() {
		id := string(s.ID)
		if id == c.Cluster.Self.GetId() {
			continue
		}
		contact, _ := replica.Transport.Contact(s.ID)
		f := follower{
			name:  cmp.Or(nodes.Node(id).GetName(), id),
			votes: s.Suffrage == raft.Voter, up: replica.InContact(id, now), answered: contact.At, lastLog: contact.LastLog,
		}
		if f.answered.Before(term.Since()) {
			f.answered = term.Since()
		}
		all = append(all, f)
	}
	return all
}

// voters counts the voters, and those of them that are up. It returns 0, 0 unless this node
// leads.
func (c Config) voters() (all, up int) {
	if c.Cluster.Consensus.Leading() == nil {
		return 0, 0
	}
	all, up = 1, 1 // this node
	for _, f := range c.followers() {
		if f.votes {
			all++
			if f.up {
				up++
			}
		}
	}
	return all, up
}
