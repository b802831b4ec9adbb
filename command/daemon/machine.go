package daemon

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/client"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/machine"
)

// machineSettings are the settings of a machine service.
type machineSettings struct {
	*settings
	dataDir  string
	shutdown bool
	log      *cli.Logging
	conn     *cli.Connection
}

func newMachineSettings() *machineSettings {
	s := &machineSettings{settings: newSettings()}
	s.String(&s.dataDir, "data-dir", "/var/lib/waypoint-machine", complete.PredictDirs("*"),
		"`directory` for the machine's WireGuard key and the last configuration of its network")
	s.Bool(&s.shutdown, "shutdown",
		"instead of running the service: if the machine is shutting down, have it drained, and wait for at most 90s")
	s.log = cli.LogFlags(s.Flags, "info")
	s.conn = cli.ConnectionFlags(s.Flags)
	s.check = s.log.Mistakes
	return s
}

// load returns new settings from all sources. Of s, it uses only the command line.
func (s *machineSettings) load(env *cli.Env) (*machineSettings, error) {
	next := newMachineSettings()
	if err := next.settings.load(env, s.settings); err != nil {
		return nil, err
	}
	return next, next.verify()
}

// MachineAgentCommand returns the command "machine agent".
func MachineAgentCommand() *cli.Command {
	given := newMachineSettings()
	return &cli.Command{
		Synopsis: "Run the machine service, which keeps a machine's network",
		Help: `It keeps the WireGuard mesh between the machines, closes the swarm's ports to everybody else, reports facts
about this machine, and reboots the machine once "waypoint machine reboot" has drained it. It needs Linux, root, the
program nft and the token of this machine.

"waypoint machine init" and "waypoint machine add" start it as the unit waypoint-machine, with the settings in
/etc/waypoint/machine.env. It starts from the configuration that it has kept on disk, so the mesh returns without a
server. When it stops, the firewall rules and the mesh's interface stay.

` + settingsHelp,
		Examples: `waypoint machine agent
			waypoint machine agent -log-level=debug`,
		Flags: given.Flags,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if err := cli.NoArgs(args); err != nil {
				return err
			}
			s, err := given.load(env)
			if err != nil {
				return err
			}
			return s.run(ctx, env)
		},
	}
}

func (s *machineSettings) run(ctx context.Context, env *cli.Env) error {
	logger, err := s.log.Logger(env, "machine")
	if err != nil {
		return err
	}
	cluster, err := s.connect(env, logger)
	if err != nil {
		return cli.InvalidSettings(err)
	}
	defer cluster.Close()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return errs.New(errs.Invalid, "the machine service changes the network, so it must run as root on Linux")
	}
	dir := env.Path(s.dataDir)
	service := machine.New(machine.Config{Dir: dir, Cluster: cluster, System: machine.Systemd{}, Logger: logger})
	if s.shutdown {
		return service.DrainForShutdown(ctx)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	const ready = "The machine service is running."
	p := process{
		run:    service.Run,
		ready:  service.Ready(),
		logger: logger,
		status: func() string { return ready },
		show: func() error {
			_, err := fmt.Fprintln(env.Stdout, ready, "Press Ctrl-C to stop it.")
			return err
		},
		reload: func() error {
			next, err := s.load(env)
			if err == nil {
				s.apply(next.settings, logger)
			}
			return err
		},
	}
	return p.serve(ctx, env)
}

// connect returns a client for the configured cluster. It does not wait for a server.
func (s *machineSettings) connect(env *cli.Env, logger hclog.Logger) (*client.Client, error) {
	t, err := s.conn.Target(env)
	if err != nil {
		return nil, err
	}
	token := strings.Clone(t.Token) // HideToken overwrites the original if it comes from the environment.
	env.HideToken()
	return client.New(client.Config{Addrs: t.Addrs, CA: t.CA, Token: token, Logger: logger})
}
