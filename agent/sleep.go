package agent

import (
	"context"
	"time"

	"waypoint/agent/leader/sleep"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/rpc/session/activity"
)

// lookAfterSleep makes the tracker of the uses through this node, and the leader's task that asks all trackers.
func (a *Agent) lookAfterSleep(store *state.Store) {
	consensus := a.cluster.Consensus
	logger := a.logger.Named("sleep")
	a.activity = activity.New(activity.Config{
		NodeID:    a.cluster.Self.GetId(),
		Store:     store,
		Apply:     consensus.Apply,
		HasLeader: func() bool { return consensus.LeaderID() != "" },
		Logger:    logger,
	})
	a.whileLeader("sleep", sleep.Task{
		Store:     store,
		UnusedFor: a.askUnusedFor,
		Silence:   func(id string) time.Duration { return consensus.Replica.Silence(id, time.Now()) },
		Logger:    logger,
	}.Run)
}

// askUnusedFor implements sleep.Task.UnusedFor.
func (a *Agent) askUnusedFor(ctx context.Context, nodeID string, req *nodepb.UseRequest) ([]int64, error) {
	if nodeID == a.cluster.Self.GetId() {
		return a.activity.UnusedFor(ctx, req)
	}
	conn, err := a.cluster.Peers.Peer(nodeID)
	if err != nil {
		return nil, err
	}
	answer, err := nodepb.NewNodeServiceClient(conn).Status(ctx, &nodepb.StatusRequest{Use: req})
	return answer.GetUnusedFor(), err
}
