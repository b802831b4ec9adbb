package tunnel

import (
	"context"

	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/splice"
	"waypoint/internal/task"
)

// askWitness asks a third node for a connection to an instance whose home node does not answer.
func (t *Tunnels) askWitness(ctx context.Context, homeID string, req *nodepb.ConnectRequest) error {
	var witness string
	if t.cfg.Witness != nil {
		witness = t.cfg.Witness(homeID)
	}
	// Only one node may stand between the two, or a request could go in circles.
	if witness == "" || ctx.Value(detourKey{}) != nil {
		return errs.New(errs.Unavailable, "connect: no other node can be asked")
	}

	around := proto.CloneOf(req)
	around.Detour = true
	return t.cfg.Ask(ctx, witness, around)
}

// detourKey marks the context of a connection that is made for another node.
type detourKey struct{}

// Detour connects an instance with a node that cannot reach the instance's home node. It returns when they are
// connected. The connection lasts until one of them closes it.
func (t *Tunnels) Detour(ctx context.Context, instance *deploymentpb.Instance, req *nodepb.ConnectRequest) error {
	conn, err := t.connect(context.WithValue(ctx, detourKey{}, true), instance, req.GetPort(), req.GetPublished())
	if err != nil {
		return err
	}
	instanceEnd, canSplice := conn.(splice.Conn)
	if !canSplice {
		conn.Close()
		return errs.New(errs.Internal, "connect: a %T cannot be relayed", conn)
	}
	peer, err := t.greet(&entrypointpb.DataHello{Ticket: req.GetTicket(), NodeId: req.GetNodeId()})
	if err != nil {
		conn.Close()
		return err
	}

	task.Start(func() { splice.Join(instanceEnd, peer) }, func(err error) {
		t.cfg.Logger.Error("cannot relay a connection", "error", err)
	})
	return nil
}
