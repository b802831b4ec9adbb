package membership

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"waypoint/api/clusterpb"
	"waypoint/cluster/gossip"
	"waypoint/errs"
)

// Roster lists the members.
type Roster struct {
	cfg    *Config
	health *Health
}

// Refresh asks the leader for its view of the servers, which is otherwise up to a second old.
func (r *Roster) Refresh(ctx context.Context) { r.health.refresh(ctx) }

// Members lists the cluster's nodes by name, with the leader's view of their health.
func (r *Roster) Members() []*clusterpb.Member {
	suffrage := suffrages(r.cfg.Consensus.Replica.Servers())
	leader := r.cfg.Consensus.LeaderID()
	view := r.health.view()
	var out []*clusterpb.Member
	for _, n := range r.cfg.Store.Read().Nodes() {
		m := &clusterpb.Member{
			Node:     n,
			Gossip:   string(r.cfg.Gossip.State(n.GetId())),
			Suffrage: suffrage[n.GetId()],
			Leader:   leader == n.GetId(),
			Self:     n.GetId() == r.cfg.Self.GetId(),
			Health:   r.health.of(n.GetId(), view),
		}
		m.Suffrage = cmp.Or(m.Suffrage, "none")
		out = append(out, m)
	}
	return out
}

// isListed reports whether this node is in the list of members and in Raft's configuration.
func (r *Roster) isListed() bool {
	id := r.cfg.Self.GetId()
	_, configured := serversByID(r.cfg.Consensus.Replica)[id]
	return configured && r.cfg.Store.Read().Node(id) != nil
}

func suffrages(servers []raft.Server) map[string]string {
	out := make(map[string]string)
	for _, s := range servers {
		out[string(s.ID)] = suffrageText(s.Suffrage)
	}
	return out
}

func suffrageText(s raft.ServerSuffrage) string {
	if s == raft.Voter {
		return "voter"
	}
	return "nonvoter"
}

// RaftPeers lists Raft's configuration as this node sees it.
func (r *Roster) RaftPeers() (*clusterpb.RaftPeersResponse, error) {
	replica := r.cfg.Consensus.Replica
	future := replica.Raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, errs.New(errs.Unavailable, "read Raft's configuration: %w", err)
	}
	tx := r.cfg.Store.Read()
	leader := r.cfg.Consensus.LeaderID()
	view := r.health.view()
	out := &clusterpb.RaftPeersResponse{
		Term:         replica.Raft.CurrentTerm(),
		CommitIndex:  replica.Raft.CommitIndex(),
		AppliedIndex: tx.Meta().Index,
	}

	var quorum clusterpb.Quorum
	for _, s := range future.Configuration().Servers {
		n := tx.Node(string(s.ID))
		health := r.health.of(string(s.ID), view)
		quorum.Count(s.Suffrage == raft.Voter, health.GetResponds() && !health.GetBehind())
		out.Peers = append(out.Peers, &clusterpb.Peer{
			Id:            string(s.ID),
			Name:          n.GetName(),
			Addr:          n.GetAddr(),
			Suffrage:      suffrageText(s.Suffrage),
			Leader:        string(s.ID) == leader,
			LastContactMs: health.GetLastContactMs(),
			Health:        health,
		})
	}
	out.FailureTolerance = new(int32(quorum.Spare()))
	return out, nil
}

// Servers returns the advertised addresses of the members that are up, this node's included. A node
// that is cut off cannot know which those are, and names all.
func (r *Roster) Servers() []string {
	isCutOff := r.health.IsCutOff()
	mayBeUp := func(id string) bool {
		return isCutOff || r.cfg.Gossip.State(id) == gossip.Alive || r.health.of(id, r.health.view()).GetResponds()
	}

	out := []string{r.cfg.Self.GetAddr()}
	for _, n := range r.cfg.Store.Read().Nodes() {
		addr := n.GetAddr()
		if gossiped := r.cfg.Gossip.Node(n.GetId()).GetAddr(); gossiped != "" {
			addr = gossiped
		}
		if n.GetId() != r.cfg.Self.GetId() && addr != "" && mayBeUp(n.GetId()) {
			out = append(out, addr)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
