package metrics

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/clusterpb"
)

// peers returns the metrics of what only the leader knows of the other nodes. On followers these metrics have
// no values.
func (c Config) peers() []family {
	return []family{
		gauges("waypoint_raft_peer_last_contact_seconds", "Time since another node answered this leader.",
			func(emit emit) {
				for _, p := range c.followers() {
					emit(time.Since(p.answered).Seconds(), p.name)
				}
			}, "peer"),
		gauges("waypoint_raft_peer_lag_entries",
			"Log entries that another node lacked when it last answered this leader.",
			func(emit emit) {
				newest := c.Cluster.Consensus.Replica.Raft.LastIndex()
				for _, p := range c.followers() {
					if p.lastLog > 0 { // A follower that has not answered yet has no value.
						emit(float64(newest-min(newest, p.lastLog)), p.name)
					}
				}
			}, "peer"),
		gauges("waypoint_raft_voters", "Nodes that vote, whether they are up or not.",
			func(emit emit) {
				if q := c.quorum(); q.Voters > 0 {
					emit(float64(q.Voters))
				}
			}),
		gauges("waypoint_raft_failure_tolerance", "How many more voters can fail before the cluster has no quorum.",
			func(emit emit) {
				if q := c.quorum(); q.Voters > 0 {
					emit(float64(q.Spare()))
				}
			}),
	}
}

// follower is another node as this leader sees it.
type follower struct {
	name     string
	votes    bool
	up       bool
	answered time.Time // when the follower last answered, or when this node began to lead, whichever is later
	lastLog  uint64    // the index of the follower's newest entry
}

// followers returns the other nodes of Raft's configuration. It returns nil unless this node leads.
func (c Config) followers() []follower {
	term := c.Cluster.Consensus.Leading()
	if term == nil {
		return nil
	}
	replica := c.Cluster.Consensus.Replica
	tx := c.Store.Read()
	now := time.Now()
	var all []follower
	for _, s := range replica.Servers() {
		id := string(s.ID)
		if id == c.Cluster.Self.GetId() {
			continue
		}
		contact, _ := replica.Transport.Contact(s.ID)
		f := follower{
			name:     cmp.Or(tx.Node(id).GetName(), id),
			votes:    s.Suffrage == raft.Voter,
			up:       replica.InContact(id, now),
			answered: contact.At,
			lastLog:  contact.LastLog,
		}
		if f.answered.Before(term.Since()) {
			f.answered = term.Since()
		}
		all = append(all, f)
	}
	return all
}

// quorum has no voters unless this node leads.
func (c Config) quorum() (q clusterpb.Quorum) {
	if !c.leads() {
		return q
	}
	q.Count(true, true) // This node votes and is up.
	for _, f := range c.followers() {
		q.Count(f.votes, f.up)
	}
	return q
}
