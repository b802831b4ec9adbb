package machine

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/posener/complete"

	"waypoint/api/machinepb"
	"waypoint/client"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/machine/admin/setup"
	"waypoint/machine/admin/ssh"
)

// SSHOptions holds the flags of a command that reaches machines with ssh.
type SSHOptions struct{ configFile string }

// SSHFlags adds -ssh-config.
func SSHFlags(f *cli.Flags) *SSHOptions {
	o := &SSHOptions{}
	f.String(&o.configFile, "ssh-config", "", complete.PredictFiles("*"),
		"the `file` that ssh reads instead of ~/.ssh/config")
	return o
}

// Config returns how to run ssh. It may ask questions only if the command has a terminal.
func (o *SSHOptions) Config(env *cli.Env) ssh.Config {
	cfg := ssh.Config{Environ: env.Environ, Interactive: env.Terminal.Is(env.Stdin), Own: setup.OwnDestinations(env.Host)}
	if o.configFile != "" {
		cfg.ConfigFile = env.Path(o.configFile)
	}
	if cfg.Interactive {
		cfg.SudoPassword = func(destination string) (string, error) {
			fmt.Fprintf(env.Stderr, "Password for sudo on %s: ", destination)
			defer fmt.Fprintln(env.Stderr)
			return env.Terminal.ReadSecret(env.Stdin)
		}
	}
	return cfg
}

// SSHCommand returns the command "machine ssh".
func SSHCommand() *cli.Command {
	f := cli.NewFlags()
	options := SSHFlags(f)
	conn := cli.ConnectionFlags(f)
	return &cli.Command{
		Synopsis: "Open a shell on a machine, or run a command there",
		Args:     "NAME [COMMAND...]",
		Help: `The command runs your ssh with the destination that was used to set up the machine, and exits with
ssh's exit code. On the machine itself, it needs no ssh. Put flags before NAME, because the machine's shell interprets
everything after it.`,
		Examples: `waypoint machine ssh b
			waypoint machine ssh b journalctl -u docker`,
		Flags:    f,
		Verbatim: true,
		Complete: completeMachines(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 {
				return cli.Usagef(`NAME is missing: "waypoint machine list" shows the machines`)
			}
			var destination string
			err := conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) (err error) {
				destination, err = destinationOf(ctx, cc, args[0])
				return err
			})
			if err != nil {
				return err
			}
			return options.logIn(ctx, env, destination, args[1:])
		},
	}
}

// destinationOf returns how ssh reaches a machine. It needs no quorum, because the user may be about to repair that.
func destinationOf(ctx context.Context, cc cli.Conn, name string) (string, error) {
	reply, err := machinepb.NewMachineServiceClient(cc).List(client.WithStale(ctx), &machinepb.ListRequest{})
	if err != nil {
		return "", fmt.Errorf("list the machines: %w", err)
	}
	status := prepare.StatusOfMachine(reply.GetMachines(), name)
	switch {
	case status == nil:
		return "", errs.New(errs.NotFound, `there is no machine %q: see "waypoint machine list"`, name)
	case !status.GetRegistered():
		return "", errs.New(errs.Conflict,
			`machine %s was set up by hand: use ssh itself, or adopt the machine with "waypoint machine init"`, name)
	case status.GetMachine().GetSsh() == "":
		return "", errs.New(errs.PermissionDenied, "only admins see how ssh reaches machine %s: log in as one", name)
	}
	return status.GetMachine().GetSsh(), nil
}

func (o *SSHOptions) logIn(ctx context.Context, env *cli.Env, destination string, words []string) error {
	if len(words) > 0 && words[0] == "--" {
		words = words[1:]
	}
	cfg := o.Config(env)
	cfg.Interactive = cfg.Interactive && env.Terminal.Is(env.Stdout) // A terminal would change redirected output.
	cmd, err := ssh.Login(ctx, cfg, destination, words)
	if err != nil {
		return err
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = env.Stdin, env.Stdout, env.Stderr
	err = cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() {
		return cli.ExitCode(exit.ExitCode())
	}
	if err != nil {
		return fmt.Errorf("log in to %s: %w", destination, err)
	}
	return nil
}
