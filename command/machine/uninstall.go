package machine

import (
	"context"
	"io"

	"google.golang.org/grpc"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/machine/admin/procedure"
	"waypoint/machine/admin/ssh"
)

// UninstallCommand returns the command "machine uninstall".
func UninstallCommand() *cli.Command {
	f := cli.NewFlags()
	var o procedure.UninstallOptions
	var here bool
	f.Bool(&here, "here", "uninstall from this machine, without ssh")
	f.Bool(&o.DeleteData, "delete-data", "also delete the volumes, the databases and the cluster's state on the machine")
	f.Bool(&o.Force, "force", "continue even if the machine's services are running, without checking with its cluster")
	sshOptions := SSHFlags(f)
	r := lifecycleFlags(f, nil)
	return &cli.Command{
		Synopsis: "Uninstall Waypoint from a machine",
		Args:     "DESTINATION|-here",
		Help: `Use this command on a machine that you have removed from its cluster, or on a cluster's only machine.
It stops Waypoint's containers, removes Waypoint's programs, services, users, mounts and firewall rules, and unpins
Docker's packages. Docker and its images stay, and ports that were opened in firewalld stay open.

Your data is kept unless you add -delete-data, and the command prints how to read it. Backups in a bucket are always
kept.`,
		Examples: `waypoint machine uninstall root@d
			waypoint machine uninstall -here -delete-data`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			switch {
			case here && len(args) == 0:
				o.Destination = ssh.Here
			case !here && len(args) == 1 && args[0] != "":
				o.Destination = args[0]
			default:
				return cli.Usagef("name one machine as you do for ssh, or use -here")
			}
			o.WithCluster = func(ctx context.Context, use func(context.Context, grpc.ClientConnInterface) error) error {
				return r.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error { return use(ctx, cc) })
			}
			s := r.newSession(env, sshOptions)
			defer s.Close(ctx)
			result, err := procedure.Uninstall(ctx, s, o)
			if err != nil {
				return err
			}
			_, err = io.WriteString(output.Escaping(r.text()), "\n"+result.Text)
			if err == nil && r.conn.JSON {
				err = output.Value(env.Stdout, lifecycleOutput{Summary: result.Plan, Todo: result.Todos})
			}
			return err
		},
	}
}
