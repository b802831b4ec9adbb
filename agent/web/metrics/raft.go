package metrics

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// raft returns the metrics of this node's part in Raft.
func (c Config) raft() []family {
	consensus := c.Cluster.Consensus
	replica := consensus.Replica
	stats := replica.Stats
	return []family{
		gauges("waypoint_raft_state", "1 for the Raft state of this node, 0 for the others.",
			func(emit emit) {
				current := replica.Raft.State()
				for _, s := range []raft.RaftState{raft.Follower, raft.Candidate, raft.Leader, raft.Shutdown} {
					emit(number(s == current), strings.ToLower(s.String()))
				}
			}, "state"),
		gauge("waypoint_raft_has_leader", "1 if this node knows of a leader.",
			func() float64 { return number(consensus.LeaderID() != "") }),
		gauge("waypoint_raft_term", "Current term.",
			func() float64 { return float64(replica.Raft.CurrentTerm()) }),
		gauge("waypoint_raft_last_log_index", "Index of the newest log entry of this node.",
			func() float64 { return float64(replica.Raft.LastIndex()) }),
		gauge("waypoint_raft_commit_index", "Index up to which this node knows the log to be committed.",
			func() float64 { return float64(replica.Raft.CommitIndex()) }),
		gauge("waypoint_raft_applied_index", "Index of the newest command that this node has applied.",
			func() float64 {
				_, applied := c.Store.Index()
				return float64(applied)
			}),
		gauge("waypoint_state_bytes", "Size of the replicated state, which `state_limit` limits.",
			func() float64 { return float64(c.Store.Size()) }),
		gauges("waypoint_raft_last_contact_seconds", "Time since this node heard from the leader; 0 on the leader.",
			func(emit emit) {
				if replica.Raft.State() == raft.Leader {
					emit(0)
				} else if last := replica.Raft.LastContact(); !last.IsZero() {
					emit(time.Since(last).Seconds())
				}
			}),
		counter("waypoint_raft_leader_changes_total", "How often this node learned of a new leader.",
			stats.LeaderChanges.Load),
		gauge("waypoint_raft_snapshot_index", "Index of the last log entry in the newest snapshot.",
			func() float64 { return float64(stats.NewestSnapshot().Index) }),
		gauges("waypoint_raft_snapshot_timestamp_seconds", "When the newest snapshot was taken or received.",
			func(emit emit) {
				if newest := stats.NewestSnapshot(); newest.Index > 0 {
					emit(float64(newest.At.Unix()))
				}
			}),
		gauge("waypoint_raft_proposals_waiting", "Changes that wait for a log entry or to be sent to the leader.",
			func() float64 { return float64(consensus.Waiting()) }),
		counter("waypoint_raft_proposals_forwarded_total", "Changes that this node sent to the leader.",
			stats.Forwarded.Load),
		counter("waypoint_raft_proposals_rejected_total",
			"Attempts to write that got no result, for example for lack of a leader. Most are retried.",
			stats.Rejected.Load),
	}
}
