package machine

import (
	"context"

	"waypoint/client"
	"waypoint/command/cli"
	"waypoint/machine/admin/procedure"
	"waypoint/machine/admin/setup"
	"waypoint/version"
)

// UpgradeCommand returns the command "machine upgrade".
func UpgradeCommand() *cli.Command {
	f := cli.NewFlags()
	sshOptions := SSHFlags(f)
	from := fromFlag(f)
	var undo bool
	f.Bool(&undo, "undo", "go back to the programs from before the last upgrade, or to those in -from")
	r := lifecycleFlags(f, nil)
	return &cli.Command{
		Synopsis: "Upgrade Waypoint on all machines, or go back",
		Help: `The command upgrades the server, the runner and the machine service on each machine. It installs the
release of this program, or the release in -from. It first runs "waypoint operator upgrade check", shows its plan, asks
for confirmation, and saves the cluster's state on this computer. Then, on one machine at a time, it drains the server
and runner, installs the programs and restarts them. Apps and databases keep running.

After each machine, it compares sites, replication and jobs with how they were before, and lets an upgraded server lead.
If anything has got worse, all machines go back, and the exit code is 1. If the command is interrupted, run it again.

The new release is then on probation, for a day unless you run "waypoint operator upgrade finalize" or "hold". Until
then, -undo takes the machines back in the same way, and keeps all that was written or deployed meanwhile. Each machine
has its previous programs in ` + setup.PreviousDir + `.

For a cluster that was set up by hand, run "waypoint machine init" first.`,
		Examples: `waypoint machine upgrade
			waypoint machine upgrade -from=waypoint_0.8.0_amd64.deb
			waypoint machine upgrade -undo`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return r.run(client.ForUpgrade(ctx), env, sshOptions, func(ctx context.Context, s *procedure.Session) (*procedure.Result, error) {
				isNamed := len(from.paths) > 0
				if undo && !isNamed {
					return procedure.UndoUpgrade(ctx, s, nil)
				}

				source, err := from.open(env)
				switch {
				case err != nil:
					return nil, err
				case undo:
					return procedure.UndoUpgrade(ctx, s, source)
				case isNamed:
					return procedure.Upgrade(ctx, s, source, "")
				}
				return procedure.Upgrade(ctx, s, source, version.Release)
			})
		},
	}
}
