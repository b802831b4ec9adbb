package membership

import (
	"context"
	"sync"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/gossip"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

// healthEvery is the time between two questions of a follower to the leader, and the limit for an answer.
const healthEvery = time.Second

// Health has the leader's view of the servers, on every node. From that view it also tells whether this node is
// cut off from the cluster.
type Health struct {
	cfg    *Config
	cutOff *cutOff

	mu        sync.Mutex
	term      *consensus.LeaderTerm  // in which this node has last led
	followers map[string]*follower   // in that term
	unasked   map[string]int         // for how many looks of the leader each follower has asked nothing
	leaderID  string                 // who has answered last
	answer    *nodepb.HealthResponse // nil if the leader has not answered
}

func newHealth(cfg *Config) *Health {
	return &Health{cfg: cfg, cutOff: newCutOff(cfg.Consensus.Replica.SilenceLimit(), cfg.Logger)}
}

// CutOff returns a channel that is closed when this node has been unable to serve its clients for some seconds. Once
// the node can serve them again, CutOff returns a new channel.
func (h *Health) CutOff() <-chan struct{} { return h.cutOff.channel() }

// IsCutOff reports whether that channel is closed.
func (h *Health) IsCutOff() bool { return task.IsClosed(h.CutOff()) }

// run keeps the view current until ctx ends.
func (h *Health) run(ctx context.Context) error {
	defer h.cutOff.observe("")
	for ctx.Err() == nil {
		leaderChanged := h.cfg.Consensus.LeaderChanged()
		changes := state.NewWatchSet()
		members := h.cfg.Store.Read().Watch(changes).Nodes() // A server that starts changes its row.

		h.refresh(ctx)
		if len(members) > 1 {
			h.cutOff.observe(h.trouble())
		} else {
			h.cutOff.observe("") // Clients have nowhere else to go.
		}

		changes.Add(leaderChanged)
		changes.WaitTimeout(ctx, pace.UntilBeat(healthEvery))
	}
	return nil
}

// trouble says why this node cannot serve its clients at this moment, or nothing.
func (h *Health) trouble() string {
	if !h.cfg.Consensus.ReachesLeader() {
		return "it reaches no leader"
	}

	// The leader would call it behind only after many more seconds, in which its runners get no jobs.
	if h.cfg.Consensus.Replica.Disk.Stalls() {
		return "its disk stalls"
	}

	self := h.cfg.Self.GetId()
	view := h.view()
	if view.GetServers()[self].GetBehind() {
		return "it does not keep up with the log"
	}

	// Logs, exec sessions and requests go straight from node to node. The leader reaches all, so clients can go there.
	for _, id := range view.GetConnected() {
		if id != self && !h.cfg.Peers.Connected(id) {
			return "it does not reach node " + h.cfg.Store.Read().Node(id).GetName()
		}
	}
	return ""
}

// refresh asks the leader, if that is another node.
func (h *Health) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, healthEvery)
	defer cancel()
	leaderID := h.cfg.Consensus.LeaderID()
	var answer *nodepb.HealthResponse
	// Without an answer, as from a leader before release 0.7, this node has only its own view.
	_ = h.cfg.Consensus.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) (err error) {
		answer, err = leader.Health(ctx, &nodepb.HealthRequest{})
		return err
	})

	h.mu.Lock()
	defer h.mu.Unlock()
	h.leaderID, h.answer = leaderID, answer
}

// view returns the view of the present leader, or nil. The caller must not change it.
func (h *Health) view() *nodepb.HealthResponse {
	if own, err := h.AsLeader(); err == nil {
		return own
	}

	leaderID := h.cfg.Consensus.LeaderID()
	h.mu.Lock()
	defer h.mu.Unlock()
	if leaderID != h.leaderID {
		return nil
	}
	return h.answer
}

// of returns the health of a server. If the view lacks it, this node tells whether its own connection works.
func (h *Health) of(id string, view *nodepb.HealthResponse) *clusterpb.Health {
	isReachable := func() bool { return id == h.cfg.Self.GetId() || h.cfg.Peers.Connected(id) }
	health := view.GetServers()[id]
	if health == nil {
		return &clusterpb.Health{Responds: isReachable()}
	}

	// The leader would take seconds to miss a server that has said goodbye.
	if health.GetResponds() && h.cfg.Gossip.State(id) == gossip.Left && !isReachable() {
		return &clusterpb.Health{FromLeader: true, LastContactMs: health.GetLastContactMs()}
	}
	return health
}

// AsLeader returns this node's view as the leader. On a follower it fails with Unavailable.
func (h *Health) AsLeader() (*nodepb.HealthResponse, error) {
	term := h.cfg.Consensus.Leading()
	if term == nil {
		return nil, errs.New(errs.Unavailable, "this node does not lead")
	}
	replica := h.cfg.Consensus.Replica
	view := &nodepb.HealthResponse{Servers: map[string]*clusterpb.Health{}}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.term != term {
		h.term, h.followers = term, map[string]*follower{}
	}
	for _, server := range replica.Servers() {
		id := string(server.ID)
		if id == h.cfg.Self.GetId() {
			view.Servers[id] = &clusterpb.Health{FromLeader: true, Responds: true}
			continue
		}

		seen := observation{
			now:          time.Now(),
			lastIndex:    replica.Raft.LastIndex(),
			isInGossip:   h.cfg.Gossip.State(id) == gossip.Alive,
			isConnected:  h.cfg.Peers.Connected(id),
			window:       replica.ContactWindow(),
			silenceLimit: replica.SilenceLimit(),
		}
		seen.contact, _ = replica.Transport.Contact(server.ID) // A server that has never answered has the zero time.
		if h.followers[id] == nil {
			h.followers[id] = newFollower(seen.now)
		}
		view.Servers[id] = h.followers[id].judge(seen)
		if seen.isConnected && view.Servers[id].GetResponds() {
			view.Connected = append(view.Connected, id)
		}
	}
	return view, nil
}
