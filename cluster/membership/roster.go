package membership

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/clusterpb"
	"waypoint/cluster/gossip"
	"waypoint/errs"
)

// Roster lists the members.
type Roster struct{ cfg *Config }

// Members lists the cluster's nodes as this node sees them, by name.
func (r *Roster) Members() []*clusterpb.Member {
	suffrage := suffrages(r.cfg.Consensus.Replica.Servers())
	leader := r.cfg.Consensus.LeaderID()
	var out []*clusterpb.Member
	for _, n := range r.cfg.Store.Read().Nodes() {
		m := &clusterpb.Member{
			Node:     n,
			Gossip:   string(r.cfg.Gossip.State(n.GetId())),
			Suffrage: suffrage[n.GetId()],
			Leader:   leader == n.GetId(),
			Self:     n.GetId() == r.cfg.Self.GetId(),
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
	leading := r.cfg.Consensus.Leading() != nil
	out := &clusterpb.RaftPeersResponse{
		Term:         replica.Raft.CurrentTerm(),
		CommitIndex:  replica.Raft.CommitIndex(),
		AppliedIndex: tx.Meta().Index,
	}
	for _, s := range future.Configuration().Servers {
		n := tx.Node(string(s.ID))
		p := &clusterpb.Peer{
			Id:       string(s.ID),
			Name:     n.GetName(),
			Addr:     n.GetAddr(),
			Suffrage: suffrageText(s.Suffrage),
			Leader:   string(s.ID) == leader,
		}
		if c, ok := replica.Transport.Contact(s.ID); ok && leading {
			p.LastContactMs = uint64(max(time.Since(c.At).Milliseconds(), 1))
		}
		out.Peers = append(out.Peers, p)
	}
	return out, nil
}

// Servers returns the advertised addresses of the members that are up according to
// gossip, this node's included.
func (r *Roster) Servers() []string {
	out := []string{r.cfg.Self.GetAddr()}
	for _, n := range r.cfg.Store.Read().Nodes() {
		addr := n.GetAddr()
		if gossiped := r.cfg.Gossip.Node(n.GetId()).GetAddr(); gossiped != "" {
			addr = gossiped
		}
		if n.GetId() != r.cfg.Self.GetId() && addr != "" && r.cfg.Gossip.State(n.GetId()) == gossip.Alive {
			out = append(out, addr)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
