package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/pace"
)

// ErrRemoved ends a node that is not a member any more.
var ErrRemoved = errors.New("this node has been removed from the cluster; to use its host again, " +
	"start a node with an empty data directory and a new join token (\"waypoint server join-token\")")

// removalDetector checks whether this node is still a member. The others do not
// contact a removed node, so it has to ask them.
type removalDetector struct {
	cfg  *Config
	keys *GossipKeys
}

// run returns ErrRemoved when a member reports that this node was removed, or
// nil when ctx ends.
func (d *removalDetector) run(ctx context.Context) error {
	interval := d.cfg.Tuning.NoLeader
	suspected := false // whether the previous tick raised the suspicion too
	for range pace.Ticks(ctx, interval) {
		if !d.maybeRemoved() {
			suspected = false
			continue
		}
		if suspected && d.askOthers(ctx, interval) {
			return ErrRemoved
		}
		suspected = true
	}
	return nil
}

// maybeRemoved reports whether this node may have been removed: it knows of no
// leader, or Raft's configuration does not contain it.
func (d *removalDetector) maybeRemoved() bool {
	if d.cfg.Consensus.LeaderID() == "" {
		return true
	}
	servers := serversByID(d.cfg.Consensus.Replica)
	_, configured := servers[d.cfg.Self.GetId()]
	return len(servers) > 0 && !configured
}

// askOthers asks all other nodes at once and reports whether one answered that this
// node is not a member. A node checks that its list of members is current before it gives that
// answer. This node also learns the current gossip key from any node that has a leader. Without
// that key, the leader would not find this node at a new address.
func (d *removalDetector) askOthers(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	var refusal error
	for _, id := range d.cfg.Peers.Others() {
		conn, err := d.cfg.Peers.Peer(id)
		if err != nil {
			continue
		}
		asking.Go(func() {
			resp, err := nodepb.NewNodeServiceClient(conn).Confirm(ctx, &nodepb.ConfirmRequest{GossipKey: true})
			if key := resp.GetGossipKey(); key != nil {
				if err := d.keys.use(key); err != nil {
					d.cfg.Logger.Error("cannot use the gossip key of another node", "error", err)
				}
			}
			if err := errs.FromStatus(err); errs.Is(err, errs.Unauthenticated) {
				mu.Lock()
				defer mu.Unlock()
				refusal = err
				cancel()
			}
		})
	}
	asking.Wait()
	if refusal != nil {
		d.cfg.Logger.Error("this node is no longer a member, according to another node", "answer", refusal)
	}
	return refusal != nil
}
