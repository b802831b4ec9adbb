package machine

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// ReplaceCommand returns the command "machine replace".
func ReplaceCommand(runJob JobRunner) *cli.Command {
	f := cli.NewFlags()
	r := &removal{}
	f.Bool(&r.request.Force, "force", "go on although the old machine is on, and data that cannot be moved is lost")
	add := addFlags(f)
	r.lifecycleRun = lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Put a new machine in the place of another one",
		Args:     "NAME DESTINATION",
		Help: `It checks the new machine first, as "waypoint machine add" does. If the old machine is gone, the
command removes it from the servers, the swarm and the private network, and revokes its tokens. Then it sets up
the new machine, which may have the old name and address. It gets copies of volumes and members of databases,
and plain volumes are restored there from their backups. Nothing starts with empty data.

If the old machine still runs, the new one is set up first. The old one is then drained, and its volumes are
handed over or moved through new backups, so that nothing is lost.

` + lifecycleHelp,
		Examples: `waypoint machine replace b root@e`,
		Flags:    f,
		Complete: completeMachines(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) != 2 || args[0] == "" {
				return cli.Usagef("name the old machine, and then the ssh destination of the new one")
			}
			r.request.Name = args[0]
			return r.run(ctx, env, add.ssh, func(ctx context.Context) error { return r.replace(ctx, add, args[1]) })
		},
	}
}

func (r *removal) replace(ctx context.Context, add *addOptions, destination string) error {
	c, err := r.readAll(ctx)
	if err != nil {
		return err
	}
	successor, err := r.connect(ctx, destination)
	if err != nil {
		return err
	}
	name := r.request.Name
	r.request.Successor = successor.System.Name
	r.request.Removed = hasTakenOver(c, name, successor.System)
	if err := r.look(ctx, c); err != nil {
		return err
	}
	replaces := name
	if r.request.Removed {
		replaces = ""
	}
	addition, err := add.look(ctx, r.env, r.conn, r.cc, []string{destination}, replaces)
	if err != nil {
		return err
	}
	defer addition.Close(ctx)
	showPlan(r.text(), addition.Plan)
	fmt.Fprintln(r.text())
	if err := r.confirm(ctx, r.plan.Summary, fmt.Sprintf("Replace %s with %s?", name, destination)); err != nil {
		return err
	}
	var result *setup.Result
	err = r.carryOut(ctx, func() (err error) {
		if result, err = addition.Apply(ctx); err != nil {
			return err
		}
		if err := r.redial(withAddrs(slices.Clone(r.addrs), result.Addrs)); err != nil {
			return err
		}
		if err := passLabels(ctx, r.cc, name, successor.System.Name); err != nil {
			return err
		}
		return addServers(r.env, r.conn.Dialed.CA, result.Addrs)
	})
	if err != nil {
		return err
	}
	// A server that ran when its successor joined is gone by now, and needs no DNS record.
	isOld := func(n *clusterpb.Node) bool { return n.GetId() == r.plan.Server.GetId() }
	result.Nodes = slices.DeleteFunc(result.Nodes, isOld)
	showResult(r.text(), result)
	return r.finish(r.plan.Summary, fmt.Sprintf("The old machine %s is removed. %s", name, r.describeDisk()))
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
