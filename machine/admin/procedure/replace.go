package procedure

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// Addition adds a machine to the cluster, as setup.Setup.Apply does.
type Addition func(context.Context) (*setup.Result, error)

// Replace is Remove with a successor at an ssh destination. Before it changes anything, it calls prepare, which checks
// the successor. That function gets the value for setup.Wishes.Replaces.
func Replace(
	ctx context.Context, s *Session, name, destination string, force bool,
	prepare func(ctx context.Context, replaces string) (Addition, error),
) (*Result, error) {
	r := &removal{Session: s, request: lifecycle.RemovalRequest{Name: name, Force: force}}
	c, err := r.readAll(ctx)
	if err != nil {
		return nil, err
	}
	successor, err := r.connect(ctx, destination)
	if err != nil {
		return nil, err
	}
	r.request.Successor = successor.System.Name
	r.request.Removed = hasTakenOver(c, name, successor.System)
	if err := r.look(ctx, c); err != nil {
		return nil, err
	}
	replaces := name
	if r.request.Removed {
		replaces = ""
	}
	add, err := prepare(ctx, replaces)
	if err != nil {
		return nil, err
	}
	if err := r.Confirm(ctx, r.plan.Summary, fmt.Sprintf("Replace %s with %s?", name, destination)); err != nil {
		return nil, err
	}
	var added *setup.Result
	err = r.carryOut(ctx, func() (err error) {
		if added, err = add(ctx); err != nil {
			return err
		}
		if err := r.Cluster.Redial(AddAddrs(added.Addrs...)); err != nil {
			return err
		}
		if err := passLabels(ctx, r.Cluster, name, successor.System.Name); err != nil {
			return err
		}
		if err := r.Cluster.SaveAddrs(AddAddrs(added.Addrs...)); err != nil {
			return err
		}
		return unfinished(r.confirmAddress(ctx, added))
	})
	if err != nil {
		return nil, err
	}
	// A server that ran when its successor joined is gone by now, and needs no DNS record.
	isOld := func(n *clusterpb.Node) bool { return n.GetId() == r.plan.Server.GetId() }
	added.Nodes = slices.DeleteFunc(added.Nodes, isOld)
	result := r.result(r.plan.Summary, fmt.Sprintf("The old machine %s is removed. %s", name, r.describeDisk()))
	result.Successor = added
	return result, nil
}

// confirmAddress gives the user time to send visitors to the successor of the only server.
func (r *removal) confirmAddress(ctx context.Context, added *setup.Result) error {
	if !r.plan.MovesAddress {
		return nil
	}
	steps := []string{
		fmt.Sprintf("Give the DNS records that lead to %s the address %s now, and wait for their TTL.",
			r.request.Name, added.Plan.Machines[0].PublicAddr),
		fmt.Sprintf("The data then moves, and %s stops answering.", r.request.Name),
	}
	return r.Confirm(ctx, lifecycle.Summary{Steps: steps}, "Go on?")
}

// hasTakenOver reports whether the machine with a name is the successor itself, which an earlier run has begun to add.
// Its server joins before the machine is registered.
func hasTakenOver(c *lifecycle.Cluster, name string, successor *setup.System) bool {
	m := c.Machine(name).GetMachine()
	if m.GetSystemId() != "" {
		return isMachine(successor, m)
	}
	return successor.Node != nil && successor.Node.NodeID == c.Member(m.GetServer()).GetNode().GetId()
}

// passLabels gives the labels of a machine to its successor, so that apps with a placement can follow their volumes.
func passLabels(ctx context.Context, cc Cluster, from, to string) error {
	api := machinepb.NewMachineServiceClient(cc)
	reply, err := api.GetSettings(ctx, &machinepb.GetSettingsRequest{})
	labels := machinepb.LabelsOf(reply.GetSettings().GetLabels(), from)
	if len(labels) > 0 && from != to {
		_, err = api.Label(ctx, &machinepb.LabelRequest{Name: to, Set: labels})
	}
	if err != nil {
		return fmt.Errorf("give the labels of %s to %s: %w", from, to, err)
	}
	return nil
}
