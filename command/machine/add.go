package machine

import (
	"context"

	"waypoint/command/cli"
	"waypoint/machine/admin/procedure"
	"waypoint/machine/admin/setup"
)

// AddCommand returns the command "machine add".
func AddCommand() *cli.Command {
	f := cli.NewFlags()
	machines, apply := addFlags(f), newApplyFlags(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Add machines to the cluster",
		Args:     "[USER@]HOST...",
		Help: `The command checks, sets up and tests each machine, as "waypoint machine init" does. While the cluster
has fewer servers than it should have, a new machine gets a server. Otherwise it becomes a worker, which only runs
apps and builds. The cluster then moves a share of the app instances to the new machine.

If the command fails or is interrupted, run it again to continue.`,
		Examples: `waypoint machine add ubuntu@d
			waypoint machine add root@d root@e -plan`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if _, err := machines.options(env, args); err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				s, err := machines.look(ctx, env, conn, cc, args, "")
				if err != nil {
					return err
				}
				defer s.Close(ctx)
				result, err := apply.apply(ctx, env, s, conn.JSON)
				if result == nil {
					return err
				}
				if err := saveAddrs(env, conn.Dialed.CA, procedure.AddAddrs(result.Addrs...)); err != nil {
					return err
				}
				if err := tryAfterSetup(ctx, env, cc, s.Plan); err != nil {
					return err
				}
				return reportSetup(env, result, "", "", conn.JSON)
			})
		},
	}
}

// look plans how machines join the cluster. replaces names a machine that the caller removes before it applies the
// plan, or is "".
func (a *addOptions) look(
	ctx context.Context, env *cli.Env, conn *cli.Connection, cc cli.Conn, destinations []string, replaces string,
) (*setup.Setup, error) {
	options, err := a.options(env, destinations)
	if err != nil {
		return nil, err
	}
	options.Add, options.Replaces, options.Cluster = true, replaces, clusterOf(conn, cc)
	return setup.Look(ctx, options)
}

func clusterOf(conn *cli.Connection, cc cli.Conn) *setup.Cluster {
	return &setup.Cluster{Conn: cc, CA: cli.CAFingerprint(conn.Dialed.CA)}
}
