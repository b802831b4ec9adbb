package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// bootstrap turns an empty state into a cluster. Its result names the cluster.
func bootstrap(o *op, c *commandpb.Bootstrap) (*commandpb.Result, error) {
	if id := o.Meta().ClusterID; id != "" {
		return nil, errs.New(errs.Conflict, "the state belongs to cluster %s already", id)
	}
	if c.GetClusterId() == "" || c.GetEpoch() == "" || c.GetNode().GetId() == "" || c.GetNodeVersion() == 0 {
		return nil, errs.New(errs.Invalid,
			"a bootstrap needs a cluster id, an epoch, a node and a node protocol version")
	}
	o.SetCluster(c.GetClusterId(), c.GetEpoch(), c.GetNodeVersion())
	for _, secret := range c.GetSecrets() {
		state.Put(o.WriteTx, secret)
	}
	if c.GetAuthority() != nil {
		first := proto.CloneOf(c.GetAuthority())
		first.Since = o.now
		state.Put(o.WriteTx, &commandpb.Authority{Current: first})
	}
	if err := addMember(o, c.GetNode()); err != nil {
		return nil, err
	}
	if c.GetToken() != nil {
		if err := insertToken(o, c.GetToken(), "bootstrap"); err != nil {
			return nil, err
		}
	}
	return done(c.GetClusterId()), nil
}

func noop(*op, *commandpb.Noop) (*commandpb.Result, error) {
	return unchanged(), nil
}

// addMember makes a node a member.
func addMember(o *op, node *clusterpb.Node) error {
	if o.Node(node.GetId()) != nil {
		return errs.New(errs.AlreadyExists, "node %s is a member already", node.GetId())
	}
	if err := checkNodeName(o, node); err != nil {
		return err
	}
	row := proto.CloneOf(node)
	row.JoinedAt = o.now
	row.BootedAt = o.now
	row.DrainedAt = nil
	state.Put(o.WriteTx, row)
	return nil
}

func checkNodeName(o *op, node *clusterpb.Node) error {
	if node.GetId() == "" || node.GetName() == "" {
		return errs.New(errs.Invalid, "a node needs an id and a name")
	}
	if other := o.NodeByName(node.GetName()); other != nil && other.GetId() != node.GetId() {
		return errs.New(errs.AlreadyExists, "another node is called %q: choose another name", node.GetName())
	}
	return nil
}

// nodeUpsert brings a member's record up to date. It never adds a member: a
// late command must not bring back a removed node.
func nodeUpsert(o *op, c *commandpb.NodeUpsert) (*commandpb.Result, error) {
	node := c.GetNode()
	if o.caller.nodeID != node.GetId() && o.command.GetTerm() == 0 {
		return nil, errs.New(errs.PermissionDenied, "a node's record is changed by that node or the leader only")
	}
	old := o.Node(node.GetId())
	if old == nil {
		return nil, errs.New(errs.NotFound, "node %s is not a member of the cluster", node.GetId())
	}
	if err := checkNodeName(o, node); err != nil {
		return nil, err
	}
	row := proto.CloneOf(node)
	row.JoinedAt = old.GetJoinedAt()
	row.BootedAt = old.GetBootedAt()
	row.DrainedAt = old.GetDrainedAt()
	row.UrlDownAt = old.GetUrlDownAt()
	if row.GetBootId() != old.GetBootId() {
		row.BootedAt = o.now
		row.DrainedAt = nil
		row.UrlDownAt = nil
	}
	row.KeyHash = old.GetKeyHash()
	if row.GetSerial() == "" {
		row.Serial = old.GetSerial()
	}
	if proto.Equal(row, old) {
		return unchanged(node.GetId()), nil
	}
	state.Put(o.WriteTx, row)
	return done(node.GetId()), nil
}

// nodeRemove ends a membership. From here on commands of the node are refused. The leader
// replaces the gossip key, which the node knows.
func nodeRemove(o *op, c *commandpb.NodeRemove) (*commandpb.Result, error) {
	node := o.Node(c.GetId())
	if c.GetCompromised() && o.active(nodeVersion2) {
		replaceAllKeys(o) // The keys are replaced even if the node was removed earlier.
	}
	if node == nil {
		return unchanged(c.GetId()), nil
	}
	state.Delete(o.WriteTx, node)
	markLost(o, c.GetId(), func(string) bool { return true })
	if o.active(nodeVersion2) {
		replaceSoon(o, state.GossipKeySecret)
	}
	return done(c.GetId()), nil
}

// nodeDrain begins or ends the drain of a node. Only one node is drained at a time:
// clients would move twice otherwise, and stopping two nodes may cost the quorum.
func nodeDrain(o *op, c *commandpb.NodeDrain) (*commandpb.Result, error) {
	node := o.Node(c.GetId())
	if node == nil {
		return nil, errs.New(errs.NotFound, "node %s is not a member of the cluster", c.GetId())
	}
	drained := node.GetDrainedAt() != nil
	wantDrained := !c.GetCancel()
	if drained == wantDrained {
		return unchanged(node.GetId()), nil
	}
	row := proto.CloneOf(node)
	row.DrainedAt = nil
	if wantDrained {
		if err := checkNodeDrain(o, node); err != nil {
			return nil, err
		}
		row.DrainedAt = o.now
	}
	state.Put(o.WriteTx, row)
	return done(node.GetId()), nil
}

func checkNodeDrain(o *op, node *clusterpb.Node) error {
	others := 0
	for _, other := range o.Nodes() {
		if other.GetId() == node.GetId() {
			continue
		}
		others++
		if other.GetDrainedAt() != nil {
			return errs.New(errs.Conflict, "node %s is drained, and only one node can be at a time: "+
				"restart it, or cancel that with \"waypoint operator upgrade drain -cancel %[1]s\"", other.GetName())
		}
	}
	if others == 0 {
		return errs.New(errs.Conflict, "node %s is the only node, so its clients have no other to move to: "+
			"restart it without draining it; they wait until it is back", node.GetName())
	}
	return nil
}

// nodeURLReport records whether the URL service of a node answers. A report about an earlier
// boot changes nothing.
func nodeURLReport(o *op, c *commandpb.NodeURLReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	node := o.Node(c.GetId())
	wasDown := node.GetUrlDownAt() != nil
	if node == nil || node.GetBootId() != c.GetBootId() || wasDown == c.GetDown() {
		return unchanged(c.GetId()), nil
	}
	row := proto.CloneOf(node)
	row.UrlDownAt = nil
	if c.GetDown() {
		row.UrlDownAt = o.now
	}
	state.Put(o.WriteTx, row)
	return done(node.GetId()), nil
}

// nodeVersionRaise raises the active version of the node protocol. The result
// has the version that is active now.
func nodeVersionRaise(o *op, c *commandpb.NodeVersionRaise) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	active := o.Meta().NodeVersion
	if c.GetVersion() <= active {
		result := unchanged()
		result.Version = uint64(active)
		return result, nil
	}
	o.SetNodeVersion(c.GetVersion())
	return &commandpb.Result{Version: uint64(c.GetVersion())}, nil
}

// nodeLost marks everything that was attached to a boot of a node as lost. The
// result names the instances, runners and exec sessions.
func nodeLost(o *op, c *commandpb.NodeLost) (*commandpb.Result, error) {
	if o.caller.nodeID != "" && o.caller.nodeID != c.GetNodeId() && o.command.GetTerm() == 0 {
		return nil, errs.New(errs.PermissionDenied, "only the leader marks another node lost")
	}
	lost := markLost(o, c.GetNodeId(), func(boot string) bool {
		if c.GetOtherBoots() {
			return boot != c.GetBootId()
		}
		return boot == c.GetBootId()
	})
	if len(lost) == 0 {
		return unchanged(), nil
	}
	return done(lost...), nil
}

// markLost marks the instances, runners and exec sessions as lost that are attached to the selected boots
// of a node, and returns their IDs.
func markLost(o *op, nodeID string, selected func(boot string) bool) (lost []string) {
	for _, row := range o.InstancesOfNode(nodeID) {
		if row.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED || !selected(row.GetNodeBoot()) {
			continue
		}
		row = proto.CloneOf(row)
		row.State = deploymentpb.InstanceState_INSTANCE_STATE_LOST
		row.ChangedAt = o.now
		state.Put(o.WriteTx, row)
		lost = append(lost, row.GetId())
	}
	for _, row := range o.RunnersOfNode(nodeID) {
		if row.GetState() != runnerpb.State_STATE_ATTACHED || !selected(row.GetNodeBoot()) {
			continue
		}
		row = proto.CloneOf(row)
		row.State = runnerpb.State_STATE_LOST
		row.ChangedAt = o.now
		state.Put(o.WriteTx, row)
		lost = append(lost, row.GetId())
	}
	for _, row := range o.ExecSessionsOn(nodeID) {
		if selected(row.GetNodeBoot()) {
			endUnknown(o, []*execpb.Session{row}, "the server that it ran through was lost")
			lost = append(lost, row.GetId())
		}
	}
	return lost
}
