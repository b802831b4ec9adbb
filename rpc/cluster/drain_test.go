package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func (f *fake) Transfer(_ context.Context, to string) (former, leader string, err error) {
	f.leader = to
	return f.members[0].GetNode().GetId(), to, nil
}

// peer is a connection that answers Status, and nothing from a node without one.
func (f *fake) peer(nodeID string) (grpc.ClientConnInterface, error) {
	return statusConn{f.status[nodeID]}, nil
}

type statusConn struct{ answer *nodepb.StatusResponse }

func (c statusConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	if c.answer == nil {
		return errs.New(errs.Unavailable, "connection refused")
	}
	proto.Merge(reply.(proto.Message), c.answer)
	return nil
}

func (statusConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errs.New(errs.Unimplemented, "no streams")
}

// startThree is start with three voters that respond; the first one serves and leads.
func startThree(t *testing.T) (*fake, *rpctest.Fixture, clusterpb.ClusterClient) {
	t.Helper()
	c, f, server := start(t)
	for range 2 {
		server.DialNode(ids.New())
	}
	c.status = map[string]*nodepb.StatusResponse{}
	add := func(node *clusterpb.Node) {
		c.members = append(c.members, &clusterpb.Member{Node: node, Gossip: "alive", Suffrage: "voter", Leader: len(c.members) == 0})
		c.status[node.GetId()] = &nodepb.StatusResponse{AppliedIndex: 1000}
	}
	add(f.Store.Read().Node(f.NodeID))
	for _, node := range f.Store.Read().Nodes() {
		if node.GetId() != f.NodeID {
			add(node)
		}
	}
	return c, f, clusterpb.NewClusterClient(server.Dial(f.User))
}

func TestComponentsAreGroupedByBuild(t *testing.T) {
	c, f, client := startThree(t)
	ref := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d1", App: ref}}})
	old, current := &versionpb.Build{Release: "0.1.0"}, &versionpb.Build{Release: "0.2.0"}
	for i, build := range []*versionpb.Build{old, current, old} {
		f.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
			Id: fmt.Sprint("i", i), DeploymentId: "d1", NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1, Build: build,
		}}})
		f.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
			Id: fmt.Sprint("r", i), Name: "build", Local: build == current, NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1, Build: build,
		}}})
	}
	f.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: &commandpb.InstanceUpdate{
		Id: "i2", NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1, State: deploymentpb.InstanceState_INSTANCE_STATE_DETACHED,
	}})
	line := func(user string, at int64) *clusterpb.CommandLine {
		return &clusterpb.CommandLine{User: user, Program: "waypoint", Build: old, LastSeen: &timestamppb.Timestamp{Seconds: at}}
	}
	c.status[f.NodeID].Callers = []*clusterpb.CommandLine{line("ann", 7), line("ben", 3)}
	c.status[c.members[1].GetNode().GetId()].Callers = []*clusterpb.CommandLine{line("ann", 9)}
	delete(c.status, c.members[2].GetNode().GetId())

	reply, err := client.Components(t.Context(), &clusterpb.ComponentsRequest{})
	must.NoError(t, err)
	if got := reply.GetInstances(); len(got) != 2 || got[0].GetConnected() != 1 || got[0].GetDisconnected() != 1 || got[1].GetBuild().GetRelease() != "0.2.0" {
		t.Errorf("instances: %v", got)
	}
	if got := reply.GetRunners(); len(got) != 1 || got[0].GetConnected() != 2 || got[0].GetName() != "build" {
		t.Errorf("runners: %v", got)
	}
	if got := reply.GetCommandLines(); len(got) != 2 || got[0].GetLastSeen().GetSeconds() != 9 || got[1].GetUser() != "ben" {
		t.Errorf("command lines: %v", got)
	}
	if got := reply.GetCallRecords(); len(got) != 3 || got[0].GetError() != "" || got[2].GetError() != "it does not respond" {
		t.Errorf("records: %v", got)
	}
}

func TestMembersShowTheirStatusOnRequest(t *testing.T) {
	c, _, client := startThree(t)
	for _, m := range c.members {
		status := c.status[m.GetNode().GetId()]
		status.Archives, status.AppliedIndex = &clusterpb.ArchiveStatus{Error: m.GetNode().GetName()}, 7
	}
	c.members[2].Gossip = "dead"
	for _, asked := range []bool{false, true} {
		reply, err := client.Members(t.Context(), &clusterpb.MembersRequest{Status: asked})
		must.NoError(t, err)
		for i, m := range reply.GetMembers() {
			if got := m.GetArchives().GetError() == m.GetNode().GetName() && m.GetAppliedIndex() == 7; got != (asked && i < 2) {
				t.Errorf("asked: %v, member %d: %v", asked, i, m)
			}
		}
	}
}

func TestDrainChecksTheNode(t *testing.T) {
	c, f, client := startThree(t)
	node := c.members[1].GetNode()
	drain := func(name string, cancel bool) (*clusterpb.DrainResponse, error) {
		return client.Drain(t.Context(), &clusterpb.DrainRequest{Node: name, Cancel: cancel})
	}
	_, err := drain("nobody", false)
	rpctest.WantError(t, err, errs.NotFound, `no node "nobody"`)
	_, err = drain("", false)
	rpctest.WantError(t, err, errs.NotFound, "no node")
	c.members[1].Gossip = "dead"
	_, err = drain(node.GetName(), false)
	rpctest.WantError(t, err, errs.Conflict, "is down")
	c.members[1].Gossip = "alive"
	if reply, err := drain(node.GetName(), false); err != nil || reply.GetNode().GetDrainedAt() == nil {
		t.Errorf("drain: %v, %v", reply, err)
	}
	_, err = drain(f.NodeID, false)
	rpctest.WantError(t, err, errs.Conflict, "only one node")
	_, err = client.TransferLeader(t.Context(), &clusterpb.TransferLeaderRequest{Node: node.GetId()})
	rpctest.WantError(t, err, errs.Conflict, "is drained")
	c.members[1].Gossip = "dead" // it may have been stopped for good
	if reply, err := drain(node.GetId(), true); err != nil || reply.GetNode().GetDrainedAt() != nil {
		t.Errorf("cancel: %v, %v", reply, err)
	}
}

func TestANodeIsSafeToStopWhenNothingDependsOnIt(t *testing.T) {
	c, f, client := startThree(t)
	leader, other := f.NodeID, c.members[1].GetNode().GetId()
	third := c.members[2].GetNode().GetId()
	status := func() *clusterpb.DrainStatusResponse {
		t.Helper()
		reply, err := client.DrainStatus(t.Context(), &clusterpb.DrainStatusRequest{Node: other})
		must.NoError(t, err)
		return reply
	}
	if s := status(); s.GetSafeToStop() || s.GetNeeded() != 2 || s.GetReady() != 2 {
		t.Errorf("not drained: %v", s)
	}
	if _, err := client.Drain(t.Context(), &clusterpb.DrainRequest{Node: other}); err != nil {
		t.Fatal(err)
	}
	if s := status(); !s.GetSafeToStop() {
		t.Errorf("drained: %v", s)
	}
	for name, change := range map[string]func() (undo func()){
		"it leads": func() func() {
			c.members[1].Leader = true
			return func() { c.members[1].Leader = false }
		},
		"an instance is connected": func() func() {
			c.status[other].Instances = 1
			return func() { c.status[other].Instances = 0 }
		},
		"a runner is connected": func() func() {
			c.status[other].Runners = 1
			return func() { c.status[other].Runners = 0 }
		},
		"another voter is down": func() func() {
			was := c.status[third]
			delete(c.status, third)
			return func() { c.status[third] = was }
		},
		"it does not respond": func() func() {
			was := c.status[other]
			delete(c.status, other)
			return func() { c.status[other] = was }
		},
	} {
		undo := change()
		if s := status(); s.GetSafeToStop() {
			t.Errorf("%s: %v", name, s)
		}
		undo()
	}
	if reply, err := client.TransferLeader(t.Context(), &clusterpb.TransferLeaderRequest{Node: third}); err != nil ||
		c.leader != third || reply.GetLeader().GetId() != third || reply.GetFormer().GetId() != leader {
		t.Errorf("transfer: %v, %v", reply, err)
	}
}

func TestADrainWaitsUntilVisitorsHaveForgottenTheNode(t *testing.T) {
	c, f, client := startThree(t)
	node := proto.CloneOf(c.members[1].GetNode())
	node.UrlAddr, node.DnsAddr = "192.0.2.2:443", "192.0.2.2:53"
	f.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
	drained, err := client.Drain(t.Context(), &clusterpb.DrainRequest{Node: node.GetId()})
	must.NoError(t, err)
	waits := func(after time.Duration, visited bool, want time.Duration) {
		t.Helper()
		c.now, c.status[node.GetId()].Visited = drained.GetNode().GetDrainedAt().AsTime().Add(after*time.Second), visited
		s, err := client.DrainStatus(t.Context(), &clusterpb.DrainStatusRequest{Node: node.GetId()})
		if err != nil || s.GetDnsWait().AsDuration() != want*time.Second || s.GetSafeToStop() != (want == 0) {
			t.Errorf("after %d s, visited %t: %v, %v", after, visited, s, err)
		}
	}
	waits(0, true, 0) // localhost is no zone
	f.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{Domain: new("apps.test")}}})
	waits(10, false, 2)
	waits(12, false, 0)
	waits(12, true, 60)
	waits(72, true, 0)

	node.DnsAddr, node.DnsProvider = "", &clusterpb.DNSProvider{Name: "cloudflare"}
	f.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
	waits(12, false, 63)
	waits(75, false, 0)
}
