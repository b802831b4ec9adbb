package agent

import (
	"context"
	"time"

	"waypoint/api/nodepb"
	"waypoint/internal/task"
)

const (
	maxUntoldQueues = 64
	// queueNewsTimeout is how long the news of a queue is of use.
	queueNewsTimeout = time.Second
)

// tellOfQueues tells the other nodes of the apps in which this node's edge has found a standing queue, until ctx ends.
func (a *Agent) tellOfQueues(ctx context.Context) error {
	var telling task.WaitGroup
	defer telling.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case queue := <-a.urls.queues:
			for _, m := range a.cluster.Membership.Roster.Members() {
				if id := m.GetNode().GetId(); id != a.cluster.Self.GetId() {
					telling.Go(func() { a.tellOfQueue(ctx, id, queue) })
				}
			}
		}
	}
}

func (a *Agent) tellOfQueue(ctx context.Context, nodeID string, queue *nodepb.Queue) {
	ctx, cancel := context.WithTimeout(ctx, queueNewsTimeout)
	defer cancel()

	conn, err := a.cluster.Peers.Peer(nodeID)
	if err == nil {
		_, err = nodepb.NewNodeServiceClient(conn).Status(ctx, &nodepb.StatusRequest{Queue: queue})
	}
	if err != nil {
		a.logger.Debug("a node was not told of an overloaded app", "node", nodeID, "error", err)
	}
}
