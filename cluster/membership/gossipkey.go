package membership

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"waypoint/api/clusterpb"
	"waypoint/fsm/state"
)

// replaceGossipKey replaces the gossip key if the key is marked for replacement. The removal of a node marks the key,
// because the removed node knows it. It waits until no removed node receives the log any more.
func (r *reconciler) replaceGossipKey(
	ctx context.Context, members map[string]*clusterpb.Node, servers map[string]raft.Server,
) error {
	if !r.cfg.Store.Read().SecretRow(state.GossipKeySecret).GetReplace() {
		return nil
	}
	for id := range servers {
		if members[id] == nil {
			return nil
		}
	}
	command, err := r.cfg.Secrets.Replace(state.GossipKeySecret)
	if err != nil {
		return err
	}
	if _, err = r.term.Apply(ctx, command); err != nil {
		return fmt.Errorf("replace the gossip key: %w", err)
	}
	r.cfg.Logger.Info("replaced the gossip key")
	return nil
}

// GossipKeys makes this node use the gossip key that is in the cluster's state.
type GossipKeys struct {
	cfg   *Config
	ready <-chan struct{}
}

// run uses each new key, until ctx ends.
func (g *GossipKeys) run(ctx context.Context) error {
	// Until ready is closed, the state may have an older key than the data directory.
	select {
	case <-g.ready:
	case <-ctx.Done():
		return nil
	}
	for {
		changes := state.NewWatchSet()
		g.cfg.Store.Read().Watch(changes).SecretRow(state.GossipKeySecret)
		key, err := g.cfg.Secrets.GossipKey()
		if err == nil {
			err = g.use(key)
		}
		if err != nil {
			g.cfg.Logger.Error("cannot use the cluster's gossip key", "error", err)
		}
		if changes.Wait(ctx) != nil {
			return nil
		}
	}
}

func (g *GossipKeys) use(key []byte) error {
	if err := g.cfg.Gossip.ReplaceKey(key); err != nil {
		return err
	}
	return g.cfg.Dir.SaveGossipKey(key)
}

// Current returns the key for a member that reaches no leader, perhaps because the key was replaced
// while that member was down. It returns nil if this node's own key may be out of date.
func (g *GossipKeys) Current() []byte {
	select {
	case <-g.ready:
	default:
		return nil
	}
	if g.cfg.Consensus.LeaderID() == "" {
		return nil
	}
	key, err := g.cfg.Secrets.GossipKey()
	if err != nil {
		return nil
	}
	return key
}
