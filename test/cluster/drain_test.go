package cluster

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/entrypointpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/sessiontest"
)

// awaitSafe waits until a drained node can be stopped.
func (g *group) awaitSafe(api clusterpb.ClusterClient, node string) *clusterpb.DrainStatusResponse {
	g.t.Helper()
	var last *clusterpb.DrainStatusResponse
	defer func() {
		if g.t.Failed() {
			g.t.Logf("the last status: %v", last)
		}
	}()
	eventually(g.t, "the node to be safe to stop", func() bool {
		ctx, cancel := context.WithTimeout(g.t.Context(), wait.Scaled(10*time.Second))
		defer cancel()
		reply, err := api.DrainStatus(ctx, &clusterpb.DrainStatusRequest{Node: node})
		if err == nil {
			last = reply
		}
		return err == nil && reply.GetSafeToStop()
	})
	return last
}

// A drain moves the instance, an exec session in it and leadership away, and the node
// is used again after its restart.
func TestDrainMovesEverythingAndLosesNothing(t *testing.T) {
	t.Parallel()
	g := startInstanceGroup(t, 3)
	instance, home := g.home()
	other := (home + 1) % 3
	api, name := g.api(other), g.Nodes[home].Name
	if _, err := api.TransferLeader(g.context(time.Minute), &clusterpb.TransferLeaderRequest{Node: name}); err != nil {
		t.Fatal(err)
	}
	v := converse(t, g.dialAddrs(g.addrsFrom(home), g.Token), instance) // through the node that is drained
	v.during(func() {
		if _, err := api.Drain(g.context(time.Minute), &clusterpb.DrainRequest{Node: name}); err != nil {
			t.Error(err)
			return
		}
		g.awaitSafe(api, name)
	})
	if g.leader() == home {
		t.Error("the drained node leads")
	}
	if _, now := g.home(); now == home {
		t.Error("the instance is still at the drained node")
	}
	c := g.dialAddrs(g.addrsFrom(home), g.Token)
	_, err := clusterpb.NewClusterClient(c.Conn()).Members(g.context(time.Minute), &clusterpb.MembersRequest{})
	if err != nil || c.Current() == g.Nodes[home].Info().Addr {
		t.Errorf("a new client uses %s, %v", c.Current(), err)
	}
	_, err = api.Drain(g.context(time.Minute), &clusterpb.DrainRequest{Node: g.Nodes[other].Name})
	if !errs.Is(err, errs.Conflict) {
		t.Errorf("a second drain: %v", err)
	}
	v.during(func() { g.Nodes[home].Stop() })
	g.restart(home)
	if reply, err := api.DrainStatus(g.context(time.Minute), &clusterpb.DrainStatusRequest{Node: name}); err != nil || reply.GetNode().GetDrainedAt() != nil {
		t.Errorf("after the restart: %v, %v", reply, err)
	}
	v.end()
}

// A drained node keeps serving a client that can reach no other node.
func TestADrainedNodeServesThoseThatReachNoOther(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	addr, name := g.Nodes[1].Info().Addr, g.Nodes[1].Name
	behindFirewall := func(token string) grpc.ClientConnInterface {
		c, err := client.New(client.Config{Addrs: []string{addr}, CA: g.CA, Token: token, Dial: func(ctx context.Context, to string) (net.Conn, error) {
			if to != addr {
				return nil, errors.New("blocked")
			}
			return (&net.Dialer{}).DialContext(ctx, "tcp", to)
		}})
		g.check(err)
		t.Cleanup(func() { _ = c.Close() })
		return c.Conn()
	}
	conn := behindFirewall(g.entrypointToken("shop"))
	instance := sessiontest.Attach(t, conn, &entrypointpb.Hello{})
	instance.Welcome()
	instance.Config()
	_, err := g.api(0).Drain(g.context(time.Minute), &clusterpb.DrainRequest{Node: name})
	g.check(err)
	if move := instance.Recv().GetMove(); len(move.GetServerAddrs()) != 2 {
		t.Fatalf("it is asked to move to %v", move)
	}
	again := sessiontest.Attach(t, conn, &entrypointpb.Hello{InstanceId: instance.ID, Generation: 2})
	again.Welcome()
	again.Config()
	reply, err := clusterpb.NewClusterClient(behindFirewall(g.Token)).DrainStatus(g.context(time.Minute), &clusterpb.DrainStatusRequest{Node: name})
	if err != nil || reply.GetInstances() != 1 || reply.GetSafeToStop() {
		t.Errorf("status: %v, %v", reply, err)
	}
}

func TestTransferLeaderToAChosenNode(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for _, n := range g.Nodes {
		reply, err := g.api(0).TransferLeader(g.context(time.Minute), &clusterpb.TransferLeaderRequest{Node: n.Name})
		if err != nil || reply.GetLeader().GetName() != n.Name {
			t.Errorf("transfer to %s: %v, %v", n.Name, reply, err)
		}
	}
	before := g.Nodes[g.leader()]
	reply, err := g.api(1).TransferLeader(g.context(time.Minute), &clusterpb.TransferLeaderRequest{})
	if err != nil || reply.GetLeader().GetName() == before.Name || reply.GetFormer().GetName() != before.Name {
		t.Errorf("transfer from %s: %v, %v", before.Name, reply, err)
	}
	_, err = g.api(1).TransferLeader(g.context(time.Minute), &clusterpb.TransferLeaderRequest{Node: "nobody"})
	if !errs.Is(err, errs.NotFound) {
		t.Errorf("transfer to nobody: %v", err)
	}
}

func TestTheOnlyNodeCannotBeDrained(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	if _, err := g.api(0).Drain(g.context(time.Minute), &clusterpb.DrainRequest{Node: "n1"}); !errs.Is(err, errs.Conflict) {
		t.Errorf("drain: %v", err)
	}
	if _, err := g.api(0).TransferLeader(g.context(time.Minute), &clusterpb.TransferLeaderRequest{}); !errs.Is(err, errs.Conflict) {
		t.Errorf("transfer: %v", err)
	}
}
