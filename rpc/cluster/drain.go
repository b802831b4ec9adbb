package cluster

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/protocol"
	"waypoint/rpc/names"
)

// maxLag is how many log entries a voter may lack and still count as ready.
const maxLag = 1024

const (
	// resolverMemory is how long resolvers may still return a drained node's address. The 2 s beyond the TTL are for
	// all servers to see the drain, and for resolvers that count whole seconds.
	resolverMemory = protocol.AddressTTL + 2*time.Second
	// providerMemory is the same for records at a DNS provider, which needs time to publish a change.
	providerMemory = protocol.ProviderTTL + 15*time.Second
	// browserMemory is how long Chromium keeps addresses, whatever their TTL.
	browserMemory = time.Minute
)

// Drain begins or cancels the drain of a node. The node itself learns of it from the state.
func (s *Service) Drain(ctx context.Context, req *clusterpb.DrainRequest) (*clusterpb.DrainResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	node, err := findNode(tx, req.GetNode())
	if err != nil {
		return nil, err
	}
	if !req.GetCancel() && isDown(s.member(node.GetId())) {
		return nil, errs.New(errs.Conflict,
			"node %s is down, so it has no clients to move: "+
				"start it, or remove it with \"waypoint operator raft remove-peer %[1]s\"",
			node.GetName())
	}
	command := &commandpb.Command_NodeDrain{
		NodeDrain: &commandpb.NodeDrain{Id: node.GetId(), Cancel: req.GetCancel()},
	}
	if _, err := s.cfg.State.Write(ctx, command); err != nil {
		return nil, err
	}
	tx, err = s.cfg.State.Read(ctx)
	if err != nil {
		return nil, errs.New(errs.OutcomeUnknown, "the change was applied, but cannot be read back: %w", err)
	}
	return &clusterpb.DrainResponse{Node: tx.Node(node.GetId())}, nil
}

// DrainStatus says what is still connected to a node, and whether the cluster has a
// quorum without it.
func (s *Service) DrainStatus(
	ctx context.Context, req *clusterpb.DrainStatusRequest,
) (*clusterpb.DrainStatusResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	node, err := findNode(tx, req.GetNode())
	if err != nil {
		return nil, err
	}
	members := s.cfg.Roster.Members()
	answers := s.statuses(ctx, members)
	own := answers[node.GetId()]
	reply := &clusterpb.DrainStatusResponse{
		Node:      node,
		Stopped:   own.err != nil,
		Instances: own.GetInstances(),
		Runners:   own.GetRunners(),
		Streams:   own.GetStreams(),
		Connected: groupInstances(connected(tx, node)),
	}
	countVoters(reply, members, answers, tx.Meta().Index)
	// The only voter has not finished handing its leadership over until its successor has demoted it.
	isOneOfTwoVoters := reply.GetVoters() == 2 && reply.GetNeeded() > 0
	if isOneOfTwoVoters && node.GetDrainedAt() != nil && tx.AvoidsTwoVoters() {
		reply.Leader = true
	}
	if tx.SteersVisitors() && node.GetUrlAddr() != "" && node.GetDrainedAt() != nil {
		reply.DnsWait = dnsWait(tx, s.cfg.Now().Sub(node.GetDrainedAt().AsTime()), own.GetVisited())
	}
	drained := node.GetDrainedAt() != nil && reply.GetDnsWait() == nil
	idle := !reply.GetLeader() && reply.GetInstances()+reply.GetRunners() == 0
	quorumRemains := reply.GetReady() >= reply.GetNeeded()
	reply.SafeToStop = drained && idle && quorumRemains && !reply.GetStopped()
	return reply, nil
}

// dnsWait returns how much longer visitors may come to a node that was taken out of DNS elapsed ago, or nil.
func dnsWait(tx *state.Tx, elapsed time.Duration, visited bool) *durationpb.Duration {
	wait := resolverMemory - elapsed
	if clusterpb.HasDNSProvider(tx.Nodes()) {
		wait = providerMemory - elapsed
	}
	if wait <= 0 && visited {
		wait += browserMemory
	}
	if wait <= 0 {
		return nil
	}
	return durationpb.New(wait)
}

// connected returns the instances that the state has as attached to the running node.
func connected(tx *state.Tx, node *clusterpb.Node) []*deploymentpb.Instance {
	var rows []*deploymentpb.Instance
	for _, i := range tx.InstancesOfNode(node.GetId()) {
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED && i.GetNodeBoot() == node.GetBootId() {
			rows = append(rows, i)
		}
	}
	return rows
}

// countVoters counts the other voters that respond and have the state up to index.
func countVoters(
	reply *clusterpb.DrainStatusResponse, members []*clusterpb.Member, answers map[string]status, index uint64,
) {
	quorum := clusterpb.QuorumOf(members)
	reply.Voters = uint32(quorum.Voters)
	for _, m := range members {
		if !m.Votes() {
			continue
		}
		id := m.GetNode().GetId()
		if id == reply.GetNode().GetId() {
			reply.Needed = uint32(quorum.Needed())
			reply.Leader = m.GetLeader()
		} else if answer := answers[id]; answer.err == nil && answer.GetAppliedIndex()+maxLag >= index {
			reply.Ready++
		}
	}
}

// member returns how this node sees a member, or nil.
func (s *Service) member(id string) *clusterpb.Member {
	for _, m := range s.cfg.Roster.Members() {
		if m.GetNode().GetId() == id {
			return m
		}
	}
	return nil
}

// findNode returns the node with that id or name.
func findNode(tx *state.Tx, text string) (*clusterpb.Node, error) {
	if node := tx.Node(text); node != nil {
		return node, nil
	}
	if node := tx.NodeByName(text); node != nil {
		return node, nil
	}
	return nil, errs.New(errs.NotFound,
		"there is no node %q: \"waypoint operator members\" lists them", names.Short(text))
}
