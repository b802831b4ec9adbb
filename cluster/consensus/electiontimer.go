package consensus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/internal/task"
)

// turnsPerHeartbeat is the heartbeat timeout divided by the time between the turns of two followers. That time is
// longer than the pause between two heartbeats, so the turns keep their order whoever has heard the leader last.
const turnsPerHeartbeat = 4

// runElectionTimer makes this follower stand for election soon after the heartbeat timeout, until ctx ends.
//
// The library looks at the last contact only at random intervals of one to two timeouts, so it notices a dead leader
// after up to three. It also refuses its vote until then, so an election waits for the slowest node of a majority.
// This timer only makes the library look in time. The library still decides.
//
// It does so only if the connection to the leader has ended too. A leader that is merely busy keeps the extra time.
func (r *Replica) runElectionTimer(ctx context.Context, connected func(nodeID string) bool) error {
	for {
		pause := r.Heartbeat
		if leader := r.leaderID(); leader != "" && leader != r.id {
			delay := electionDelay(r.Servers(), r.id, leader, r.Heartbeat)
			left := delay - time.Since(r.Raft.LastContact())
			if left > 0 {
				pause = left
			} else if !connected(leader) {
				if err := r.checkContact(); err != nil {
					return err
				}
			}
		}
		if task.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// electionDelay returns after how much silence of the leader a follower stands for election. The followers take turns,
// because they would split the vote if they stood at the same moment.
func electionDelay(servers []raft.Server, self, leader string, heartbeat time.Duration) time.Duration {
	earlier := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == leader || string(s.ID) >= self
	})
	return heartbeat + time.Duration(len(earlier))*heartbeat/turnsPerHeartbeat
}

// checkContact makes the library check at once whether the heartbeat timeout has passed. It does that whenever the
// timeout is shortened.
func (r *Replica) checkContact() error {
	timers := r.Raft.ReloadableConfig()
	longer := timers
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++ // It must not be shorter than the heartbeat timeout.
	for _, next := range []raft.ReloadableConfig{longer, timers} {
		if err := r.Raft.ReloadConfig(next); err != nil {
			return fmt.Errorf("reload Raft's timers: %w", err)
		}
	}
	return nil
}
