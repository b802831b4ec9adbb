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

const lifecycleHelp = `The command shows its plan with all that would be lost, and asks. After Ctrl-C or a failure, the
same command goes on. The exit code is 3 if something stays down until you run the commands that it prints last.`

// RemoveCommand returns the command "machine remove".
func RemoveCommand(runJob JobRunner) *cli.Command {
	f := cli.NewFlags()
	var force bool
	f.Bool(&force, "force", "go on although data or the quorum is lost, or something stops")
	sshOptions := SSHFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Take a machine out of the cluster",
		Args:     "NAME",
		Help: `It drains the machine, which hands over its volumes with copies, and moves its plain volumes through their
backups. Then it removes the machine from the servers, the swarm and the private network, revokes its tokens, and
stops its services. Databases get a member on another machine, if one is free. No data is deleted from the machine:
"waypoint machine uninstall" takes Waypoint off it afterward.

It refuses while the machine has the only copy of some data, or the other servers would have no quorum. A
machine that is off can be removed too. To put another one in its place, use "waypoint machine replace".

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
	f.Bool(&force, "force", "go on although the old machine is on, and data that cannot be moved is lost")
	add := addFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Put a new machine in the place of another one",
		Args:     "NAME DESTINATION",
		Help: `It checks the new machine first, as "waypoint machine add" does. If the old machine is gone, the
command removes it from the servers, the swarm and the private network, and revokes its tokens. Then it sets up
the new machine, which may have the old name and address. It gets copies of volumes and members of databases,
and plain volumes are restored there from their backups. Nothing starts with empty data.

If the old machine still runs, the new one is set up first. The old one is then drained, and its volumes are
handed over or moved through new backups, so that nothing is lost. Databases of one member move too. If it is the
only machine, the command asks again when it is time to change your DNS records.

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
	f.Bool(&o.AcceptLoss, "accept-loss", "go on with volumes and databases although they may lack confirmed writes")
	sshOptions := SSHFlags(f)
	r := lifecycleFlags(f, runJob)
	return &cli.Command{
		Synopsis: "Go on with the only machine that is left",
		Args:     "DESTINATION",
		Help: `Use it if most machines are lost for good, so that commands fail with "no quorum". It makes the
server of the remaining machine a cluster of its own, and its Docker engine the only manager of the swarm. It
removes the lost machines, and brings back all sites with their volumes and databases. The apps start in their
recorded versions, without a build.

Data that may lack writes goes on only after your answer on a terminal, or with -accept-loss. With -auto-approve alone,
its sites stay down, and the exit code is 3. You can repeat the command while sites are down.

It also repairs a swarm whose certificates have expired while machines were off for weeks. That loses no data.

Otherwise it refuses while the cluster works, or another machine with a server responds. A recovery cannot be
undone: the lost machines must stay off. Afterward, add new ones with "waypoint machine add". If no server is left,
use the recovery file instead: "waypoint machine init -restore=FILE".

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
