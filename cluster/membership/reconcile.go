package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/gossip"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
)

const (
	// maxLag is how many log entries a node may lack and still get a vote.
	maxLag = 1024
	// changeLimit bounds how long Raft may take to begin a change of its
	// configuration.
	changeLimit = 5 * time.Second
	// askLimit bounds how long a removal waits for the remaining voters to answer.
	askLimit = 2 * time.Second
)

// reconciler is the leader task that brings Raft's configuration in line with the
// list of members. Gossip is only a hint; the list and Raft's contact with the
// nodes decide. A reconciler lasts for one leader term.
type reconciler struct {
	cfg     *Config
	replica *consensus.Replica
	removal *Removal
	term    *consensus.LeaderTerm

	healthySince map[string]time.Time // since when each non-voter has been healthy
	goneSince    map[string]time.Time // since when each missing member has been gone
	allAddedAt   uint64               // the index up to which the log has added all current servers
}

func newReconciler(cfg *Config, removal *Removal, term *consensus.LeaderTerm) *reconciler {
	return &reconciler{
		cfg:          cfg,
		replica:      cfg.Consensus.Replica,
		removal:      removal,
		term:         term,
		healthySince: make(map[string]time.Time),
		goneSince:    make(map[string]time.Time),
		allAddedAt:   cfg.Consensus.Replica.Raft.LastIndex(),
	}
}

func (r *reconciler) run(ctx context.Context) error {
	tick := time.NewTicker(r.cfg.Tuning.Reconcile)
	defer tick.Stop()
	for {
		if err := r.reconcile(ctx, time.Now()); err != nil && ctx.Err() == nil {
			// A change of the membership may fail for a while, such as without a quorum;
			// the next check tries again.
			r.cfg.Logger.Warn("cannot change the membership", "error", err)
		}
		select {
		case <-tick.C:
		case <-r.cfg.Changes:
		case req := <-r.removal.requests:
			r.handleRemove(ctx, req)
		case <-ctx.Done():
			return nil
		}
	}
}

// reconcile makes at most one change of Raft's configuration.
func (r *reconciler) reconcile(ctx context.Context, now time.Time) error {
	tx := r.cfg.Store.Read()
	members := make(map[string]*clusterpb.Node)
	for _, n := range tx.Nodes() {
		members[n.GetId()] = n
	}
	servers := r.servers()
	for id := range members {
		track(r.goneSince, id, r.isGone(id, now), now)
	}
	for id, s := range servers {
		track(r.healthySince, id, s.Suffrage == raft.Nonvoter && r.isHealthy(id, now), now)
	}
	if err := r.markLost(ctx, members, now); err != nil {
		return err
	}
	if err := r.raiseVersion(ctx, members, servers, tx.Meta().NodeVersion); err != nil {
		return err
	}
	if err := r.replaceGossipKey(ctx, members, servers); err != nil {
		return err
	}
	if changed, err := r.changeVotes(tx, servers, now); changed || err != nil {
		return err
	}
	if changed, err := r.add(members, servers, tx.Meta().NodeVersion); changed || err != nil {
		return err
	}
	return r.removeDead(ctx, members, servers, now)
}

func (r *reconciler) servers() map[string]raft.Server { return serversByID(r.replica) }

func serversByID(replica *consensus.Replica) map[string]raft.Server {
	servers := make(map[string]raft.Server)
	for _, s := range replica.Servers() {
		servers[string(s.ID)] = s
	}
	return servers
}

// track records since when a condition has been true for a node.
func track(since map[string]time.Time, id string, holds bool, now time.Time) {
	if !holds {
		delete(since, id)
	} else if _, known := since[id]; !known {
		since[id] = now
	}
}

// isGone reports whether both gossip and Raft miss a node.
func (r *reconciler) isGone(id string, now time.Time) bool {
	return id != r.cfg.Self.GetId() && r.cfg.Gossip.State(id) != gossip.Alive && !r.replica.InContact(id, now)
}

// isHealthy reports whether a node could vote.
func (r *reconciler) isHealthy(id string, now time.Time) bool {
	contact, _ := r.replica.Transport.Contact(raft.ServerID(id))
	return r.replica.InContact(id, now) &&
		r.cfg.Gossip.State(id) == gossip.Alive &&
		contact.LastLog+maxLag >= r.replica.Raft.LastIndex()
}

// build returns the build of a node that is up.
func (r *reconciler) build(id string) *versionpb.Build {
	if id == r.cfg.Self.GetId() {
		return r.cfg.Self.GetBuild()
	}
	if r.cfg.Gossip.State(id) != gossip.Alive {
		return nil
	}
	return r.cfg.Gossip.Node(id).GetBuild()
}

// add adds a member to Raft's configuration, without a vote.
func (r *reconciler) add(
	members map[string]*clusterpb.Node, servers map[string]raft.Server, active uint32,
) (bool, error) {
	for id := range members {
		if _, ok := servers[id]; ok || r.cfg.Gossip.State(id) != gossip.Alive {
			continue
		}
		if err := checkSpeaks(r.build(id), r.cfg.Self.GetBuild(), active); err != nil {
			r.cfg.Logger.Warn("node is too old or too new to be added", "node", id, "error", err)
			continue
		}
		r.cfg.Logger.Info("adding node", "node", id, "name", members[id].GetName())
		future := r.replica.Raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, changeLimit)
		err := awaitChange("add node "+id, future)
		r.allAddedAt = r.replica.Raft.LastIndex()
		return true, err
	}
	return false, nil
}

// isReadyToVote reports whether a node has been healthy for a while, and knows all servers from its log.
//
// Raft gives no vote to a candidate that is missing from the configuration in the voter's log. A log that is only a few
// entries behind can have a configuration from before a recovery, without any of today's servers. If that node's vote
// were needed, the cluster could never elect a leader again.
func (r *reconciler) isReadyToVote(healthyFor time.Duration, lastLog uint64) bool {
	return healthyFor >= r.cfg.Tuning.Promote && lastLog >= r.allAddedAt
}

// changeVotes takes the step that nextVoteChange decides on, and reports whether there was one.
func (r *reconciler) changeVotes(tx *state.Tx, servers map[string]raft.Server, now time.Time) (bool, error) {
	var leader candidate
	var others []candidate
	for id, s := range servers {
		if id == r.cfg.Self.GetId() {
			leader = r.describe(tx, s, now)
		} else {
			others = append(others, r.describe(tx, s, now))
		}
	}
	change := nextVoteChange(leader, others, tx.AvoidsTwoVoters())
	id := change.id
	name := tx.Node(id).GetName()
	switch change.action {
	case promote:
		r.cfg.Logger.Info("promoting node to voter", "node", id, "name", name)
		future := r.replica.Raft.AddVoter(raft.ServerID(id), raft.ServerAddress(id), 0, changeLimit)
		return true, awaitChange("promote node "+id, future)
	case demote:
		r.cfg.Logger.Info("demoting node, because two voters tolerate no failure", "node", id, "name", name)
		return true, awaitChange("demote node "+id, r.replica.Raft.DemoteVoter(raft.ServerID(id), 0, changeLimit))
	case demoteDead:
		r.cfg.Logger.Info("demoting a dead node, whose vote only raises the quorum", "node", id, "name", name)
		return true, awaitChange("demote node "+id, r.replica.Raft.DemoteVoter(raft.ServerID(id), 0, changeLimit))
	case transferLeadership:
		r.cfg.Logger.Info("handing the only vote over", "node", id, "name", name)
		return true, r.cfg.Consensus.TransferLeadershipTo(id)
	}
	return false, nil
}

// describe gathers what the vote of a server depends on.
func (r *reconciler) describe(tx *state.Tx, s raft.Server, now time.Time) candidate {
	c := candidate{id: string(s.ID), votes: s.Suffrage == raft.Voter}
	node := tx.Node(c.id)
	if node == nil {
		return c
	}
	c.healthy = r.isHealthy(c.id, now)
	if since, isGone := r.goneSince[c.id]; isGone {
		c.dead = now.Sub(since) >= r.cfg.Tuning.LostGrace
	}
	c.drained = node.GetDrainedAt() != nil
	if since, ok := r.healthySince[c.id]; ok {
		contact, _ := r.replica.Transport.Contact(s.ID)
		c.ready = r.isReadyToVote(now.Sub(since), contact.LastLog)
	}
	for _, m := range tx.Machines() {
		if m.GetServer() == node.GetName() {
			role := tx.MachineRunner(m.GetName()).GetSwarmRole()
			c.manager = role == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
			c.worker = role == runnerpb.SwarmRole_SWARM_ROLE_WORKER
			c.machineDrained = !tx.MachineStatus(m.GetName()).Schedulable
		}
	}
	return c
}

// awaitChange waits for a change of Raft's configuration.
func awaitChange(what string, future raft.IndexFuture) error {
	if err := future.Error(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// raiseVersion raises the active version of the node protocol once every server
// reports that it supports a higher version, and its probation is over. From then on the commands of that version may
// be proposed.
func (r *reconciler) raiseVersion(
	ctx context.Context, members map[string]*clusterpb.Node, servers map[string]raft.Server, active uint32,
) error {
	supported := r.build(r.cfg.Self.GetId()).GetRanges().GetNode().GetCurrent()
	for id := range servers {
		supported = min(supported, r.build(id).GetRanges().GetNode().GetCurrent())
	}
	for id, n := range members {
		if _, ok := servers[id]; !ok { // The node has joined, but has not been added to Raft yet.
			supported = min(supported, n.GetBuild().GetRanges().GetNode().GetCurrent())
		}
	}
	if supported <= active {
		return nil
	}

	if protocol.OnProbation(r.cfg.Self.GetBuild(), active) && !r.areFinalizing(members) {
		return nil
	}

	// The message comes before the command. A leader that is replaced meanwhile never learns the result,
	// and the next leader finds nothing to do, so a later message could get lost.
	r.cfg.Logger.Info("all servers support a newer node protocol: its commands are used from now on",
		"version", supported, "before", active)
	_, err := r.term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_NodeVersionRaise{
		NodeVersionRaise: &commandpb.NodeVersionRaise{Version: supported},
	}})
	if err != nil {
		return fmt.Errorf("raise node protocol to %d: %w", supported, err)
	}
	return nil
}

// areFinalizing reports whether all servers have shut the previous release out of their data. That release would apply
// the log wrongly after the version has risen.
func (r *reconciler) areFinalizing(members map[string]*clusterpb.Node) bool {
	for _, n := range members {
		// Until a server has announced its start, its row is about the upgrade before.
		isCurrent := protocol.CompareReleases(n.GetBuild().GetRelease(), r.cfg.Self.GetBuild().GetRelease()) == 0
		if !isCurrent || !n.GetProbation().GetFinalizing() {
			return false
		}
	}
	return true
}

// removeDead removes one server from Raft that is no longer a member. If there is none, it removes
// one server that has been gone for very long and whose place others have taken, together with its row.
func (r *reconciler) removeDead(
	ctx context.Context, members map[string]*clusterpb.Node, servers map[string]raft.Server, now time.Time,
) error {
	reachable := func(id string) bool { return r.cfg.reachable(id, now) }
	for id, s := range servers {
		if id == r.cfg.Self.GetId() || members[id] != nil || !quorumWithout(s, servers, r.cfg.askVoters(ctx, id)) {
			continue
		}
		r.cfg.Logger.Info("removing a server that is not a member", "node", id)
		return awaitChange("remove server "+id, r.replica.Raft.RemoveServer(s.ID, 0, changeLimit))
	}
	for id, since := range r.goneSince {
		s, configured := servers[id]
		if now.Sub(since) < r.cfg.Tuning.DeadAfter || !r.isReplaced(members[id], since, now) {
			continue
		}
		if configured && !quorumWithout(s, servers, reachable) {
			continue
		}
		r.cfg.Logger.Warn("removing a node that has been gone for long, because another one has taken its place", "node", id, "since", since)
		if configured {
			if err := awaitChange("remove server "+id, r.replica.Raft.RemoveServer(s.ID, 0, changeLimit)); err != nil {
				return err
			}
		}
		_, err := r.term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_NodeRemove{
			NodeRemove: &commandpb.NodeRemove{Id: id},
		}})
		if err != nil {
			return fmt.Errorf("remove node %s: %w", id, err)
		}
		delete(r.goneSince, id)
		return nil
	}
	return nil
}

// isReplaced reports whether a node that is gone has a successor. Otherwise its removal gains nothing, and locks it out
// when its machine comes back.
func (r *reconciler) isReplaced(gone *clusterpb.Node, since, now time.Time) bool {
	tx := r.cfg.Store.Read()
	goneAt := r.cfg.Consensus.Clock.Now().Add(since.Sub(now))
	var successors, missing int
	for id, s := range r.servers() {
		switch {
		case !r.cfg.reachable(id, now):
			missing++
		case s.Suffrage == raft.Voter && tx.Node(id).GetJoinedAt().AsTime().After(goneAt):
			successors++
		}
	}
	// A machine has data that a new one lacks, and only "machine remove" or "machine replace" give that up.
	hasMachine := slices.ContainsFunc(tx.Machines(), func(m *machinepb.Machine) bool { return m.GetServer() == gone.GetName() })
	return gone != nil && !hasMachine && successors >= max(missing, 1)
}

// handleRemove answers one request to remove a node.
func (r *reconciler) handleRemove(ctx context.Context, req *removeRequest) {
	defer close(req.done)
	req.index, req.err = r.remove(ctx, req)
}

// remove removes a node first from Raft, so that its vote does not count any more
// when the others stop talking to it, and then from the members.
func (r *reconciler) remove(ctx context.Context, req *removeRequest) (uint64, error) {
	if err := r.removal.check(ctx, req.RemoveNodeRequest); err != nil {
		return 0, err
	}
	id := req.GetNodeId()
	if s, ok := r.servers()[id]; ok {
		r.cfg.Logger.Info("removing a node as requested", "node", id, "by", req.GetTokenId())
		if err := awaitChange("remove server "+id, r.replica.Raft.RemoveServer(s.ID, 0, changeLimit)); err != nil {
			return 0, errs.New(errs.OutcomeUnknown, "%w", err)
		}
	}
	result, err := r.term.Apply(ctx, &commandpb.Command{
		RequestId: req.GetRequestId(),
		TokenId:   req.GetTokenId(),
		Kind: &commandpb.Command_NodeRemove{NodeRemove: &commandpb.NodeRemove{
			Id:          id,
			Compromised: req.GetCompromised(),
		}},
	})
	if err != nil {
		return 0, fmt.Errorf("remove node %s: %w", id, err)
	}
	return result.GetIndex(), nil
}

// reachable reports whether a voter counts as up, because it is this node or is in contact with this node.
func (c *Config) reachable(id string, now time.Time) bool {
	return id == c.Self.GetId() || c.Consensus.Replica.InContact(id, now)
}

// askVoters waits until the voters beside one have answered a new heartbeat, or have had the time for that. It returns
// a function that reports whether a voter has. An earlier answer may be from a server that has died since.
func (c *Config) askVoters(ctx context.Context, except string) (hasAnswered func(id string) bool) {
	replica := c.Consensus.Replica
	askedAt := time.Now()
	hasAnswered = func(id string) bool {
		contact, _ := replica.Transport.Contact(raft.ServerID(id)) // A server that has never answered has the zero time.
		return id == c.Self.GetId() || contact.At.After(askedAt)
	}
	isAwaited := func(s raft.Server) bool {
		id := string(s.ID)
		return s.Suffrage == raft.Voter && id != except && c.reachable(id, askedAt) && !hasAnswered(id)
	}

	// Raft sends a heartbeat at least five times within its timeout.
	const looks = 20
	ctx, cancel := context.WithTimeout(ctx, min(replica.ContactWindow(), askLimit))
	defer cancel()
	for ctx.Err() == nil && slices.ContainsFunc(replica.Servers(), isAwaited) {
		_ = task.Sleep(ctx, replica.Heartbeat/looks) // The loop checks ctx.
	}
	return hasAnswered
}

// quorumWithout reports whether the others are a quorum without this server.
func quorumWithout(s raft.Server, servers map[string]raft.Server, reachable func(id string) bool) bool {
	if s.Suffrage != raft.Voter {
		return true
	}
	voters, up := votersWithout(s, servers, reachable)
	return up >= consensus.Majority(voters)
}

// votersWithout counts the voters beside s, and how many of them are reachable.
func votersWithout(s raft.Server, servers map[string]raft.Server, reachable func(id string) bool) (voters, up int) {
	for id, other := range servers {
		if other.Suffrage != raft.Voter || other.ID == s.ID {
			continue
		}
		voters++
		if reachable(id) {
			up++
		}
	}
	return voters, up
}
