package machine

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/machine/admin/procedure"
)

const lifecycleHelp = `The command shows its plan, including everything that would be lost, and asks for confirmation.
If it fails or is interrupted, run it again to continue. Exit code 3 means that something stays down until you run the
commands printed at the end.`

// RemoveCommand returns the command "machine remove".
func RemoveCommand(runJob JobRunner) *cli.Command {
	f := cli.NewFlags()
	var force bool
	f.Bool(&force, "force", "continue even if data or the quorum will be lost, or an app or a database will stop")
	sshOptions := SSHFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Remove a machine from the cluster",
		Args:     "NAME",
		Help: `The command first drains the machine. Replicated volumes move to other machines, and plain volumes are
moved by backup and restore. It then removes the machine from the servers, the swarm and the private network, revokes
its tokens, and stops its services. Databases get a new member on another machine, if one is free. No data is deleted
from the machine. To remove Waypoint from it afterward, run "waypoint machine uninstall".

The command refuses if the machine has the only copy of some data, or if the other servers would have no quorum. You
can also remove a machine that is down. To put another machine in its place, use "waypoint machine replace".

` + lifecycleHelp,
		Examples: `waypoint machine remove d`,
		Flags:    f,
		Complete: completeMachines(f),
		Run: cli.WithOneArg("NAME", func(ctx context.Context, env *cli.Env, name string) error {
			return r.run(ctx, env, sshOptions, func(ctx context.Context, s *procedure.Session) (*procedure.Result, error) {
				return procedure.Remove(ctx, s, name, force)
			})
		}),
	}
}

// ReplaceCommand returns the command "machine replace".
func ReplaceCommand(runJob JobRunner) *cli.Command {
	f := cli.NewFlags()
	var force bool
	f.Bool(&force, "force",
		"continue even if the old machine is still running and has data that cannot be moved; that data is lost")
	add := addFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Replace a machine with a new one",
		Args:     "NAME DESTINATION",
		Help: `The command first checks the new machine, as "waypoint machine add" does.

If the old machine is lost, the command removes it from the servers, the swarm and the private network, and revokes
its tokens. It then sets up the new machine, which can reuse the old name and address. The new machine gets volume
copies and database members, and plain volumes are restored there from their backups. Nothing starts with empty data.

If the old machine is still running, the new one is set up first, and then the old one is drained. Its volumes are
handed over, or moved through new backups, so nothing is lost. Databases with one member move too. If you replace your
only machine, the command prompts you again when it is time to change your DNS records.

` + lifecycleHelp,
		Examples: `waypoint machine replace b root@e`,
		Flags:    f,
		Complete: completeMachines(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) != 2 || args[0] == "" {
				return cli.Usagef("name the old machine, and then the ssh destination of the new one")
			}
			prepare := func(ctx context.Context, replaces string) (procedure.Addition, error) {
				addition, err := add.look(ctx, env, r.conn, r.Conn, args[1:], replaces)
				if err != nil {
					return nil, err
				}
				r.closers = append(r.closers, func() { addition.Close(ctx) })
				showPlan(r.text(), addition.Plan)
				fmt.Fprintln(r.text())
				return addition.Apply, nil
			}
			return r.run(ctx, env, add.ssh, func(ctx context.Context, s *procedure.Session) (*procedure.Result, error) {
				return procedure.Replace(ctx, s, args[0], args[1], force, prepare)
			})
		},
	}
}

// RecoverCommand returns the command "machine recover".
func RecoverCommand(runJob JobRunner) *cli.Command {
	f := cli.NewFlags()
	var o procedure.RecoverOptions
	f.Bool(&o.AcceptLoss, "accept-loss", "use volumes and databases even if they may be missing confirmed writes")
	sshOptions := SSHFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Recover the cluster from its last remaining machine",
		Args:     "DESTINATION",
		Help: `Use this command if most machines are permanently lost, and commands fail with "no quorum". It turns
the remaining machine into a cluster of one server, and makes its Docker engine the only manager of the swarm. It
removes the lost machines, and brings back all sites with their volumes and databases. The apps start in their
recorded versions, without a build.

If a volume or database may be missing writes, it is used only with your approval, at the prompt or with -accept-loss.
-auto-approve alone is not enough: the affected sites stay down, and the exit code is 3. You can repeat the command
while sites are down.

The command also repairs a swarm whose certificates expired because the machines were off for weeks. That repair loses
no data.

Except for that repair, the command refuses to run while the cluster works, or while another machine with a server
responds. A recovery cannot be undone, and the lost machines must stay off. Afterward, add new machines with "waypoint
machine add". If no server is left, use the recovery file instead: "waypoint machine init -restore=FILE".

` + lifecycleHelp,
		Examples: `waypoint machine recover root@a
			waypoint machine recover -auto-approve -accept-loss root@a`,
		Flags: f,
		Run: cli.WithOneArg("DESTINATION", func(ctx context.Context, env *cli.Env, destination string) error {
			return r.run(ctx, env, sshOptions, func(ctx context.Context, s *procedure.Session) (*procedure.Result, error) {
				o.Destination = destination
				o.IsAsked = !r.approval.Given
				o.Again = recoverAgain(f, destination)
				return procedure.Recover(ctx, s, o)
			})
		}),
	}
}

// recoverAgain returns the command line that goes on with a recovery, with the flags that reach the same cluster.
func recoverAgain(f *cli.Flags, destination string) string {
	words := []string{"waypoint machine recover -auto-approve -accept-loss"}
	f.FlagSet.Visit(func(given *flag.Flag) {
		if !slices.Contains([]string{"auto-approve", "yes", "accept-loss", "json", "token"}, given.Name) {
			words = append(words, output.ShellWord("-"+given.Name+"="+given.Value.String()))
		}
	})
	return strings.Join(append(words, output.ShellWord(destination)), " ")
}
