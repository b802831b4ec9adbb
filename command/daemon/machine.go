package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/client"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/link"
	"waypoint/machine"
	"waypoint/machine/btrfs"
	"waypoint/machine/copies"
	"waypoint/machine/docker"
	"waypoint/machine/pause"
)

// defaultStoreDir is not in the service's data directory, which "waypoint machine remove" deletes.
const defaultStoreDir = "/var/lib/waypoint-volumes"

// machineSettings are the settings of a machine service.
type machineSettings struct {
	*settings
	dataDir   string
	volumeDir string
	shutdown  bool
	log       *cli.Logging
	conn      *cli.Connection
}

func newMachineSettings() *machineSettings {
	s := &machineSettings{settings: newSettings()}
	s.String(&s.dataDir, "data-dir", "/var/lib/waypoint-machine", complete.PredictDirs("*"),
		"`directory` for the machine's keys and the last configuration of its network")
	s.String(&s.volumeDir, "volume-dir", "", complete.PredictDirs("*"),
		"`directory` on btrfs for replicated volumes; default: a file system in a file, in "+defaultStoreDir)
	s.Bool(&s.shutdown, "shutdown",
		"instead of running the service: if the machine is shutting down, have it drained, and wait for at most 90s")
	s.log = cli.LogFlags(s.Flags, "info")
	s.conn = cli.ConnectionFlags(s.Flags)
	s.check = s.log.Mistakes
	s.allowEmpty()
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
		Synopsis: "Run the service that manages a machine's network and volumes",
		Help: `It manages the WireGuard mesh between the machines, closes the swarm's ports to everybody else,
replicates volumes, reports facts about this machine, and reboots the machine once "waypoint machine reboot" has
drained it. It needs Linux, root, the program nft and the token of this machine. Replication needs btrfs and rsync.

"waypoint machine init" and "waypoint machine add" start it as the unit waypoint-machine, with the settings in
/etc/waypoint/machine.env. It starts from the configuration that it has stored on disk, so the mesh returns without a
server. When it stops, the firewall rules, the mesh's interface and the mounted volumes stay.

` + settingsHelp,
		Examples: `waypoint machine agent
			waypoint machine agent -log-level=debug`,
		Flags: given.Flags,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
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
	cfg := machine.Config{Dir: dir, Cluster: cluster, System: machine.Systemd{}, Logger: logger}
	if s.shutdown {
		return machine.New(cfg).DrainForShutdown(ctx)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	docker.PrepareStart(logger)

	var service *machine.Service // It exists before the port of the volumes is open.
	observe := func() *linkpb.Observation { return service.Observation() }
	cfg.Volumes = s.newCopies(env, cluster, observe, logger.Named("volumes"))
	service = machine.New(cfg)

	const ready = "The machine service is running."
	p := process{
		run:    service.Run,
		ready:  service.Ready(),
		check:  service.Check,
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

// newCopies returns the part of the service that keeps volumes with copies. The data directory must exist.
func (s *machineSettings) newCopies(
	env *cli.Env, cluster *client.Client, observe func() *linkpb.Observation, logger hclog.Logger,
) *copies.Service {
	store := btrfs.Config{Dir: defaultStoreDir + "/store", File: defaultStoreDir + "/store.img", Logger: logger}
	if s.volumeDir != "" {
		store = btrfs.Config{Dir: env.Path(s.volumeDir), Logger: logger}
	}
	return copies.New(copies.Config{
		Store:      store,
		KeyFile:    filepath.Join(env.Path(s.dataDir), "link.key"),
		HealthFile: filepath.Join(env.Path(s.dataDir), "store-health.json"),
		TrialDir:   filepath.Join(env.Path(s.dataDir), "trial"),
		BootID:     machine.BootID(),
		Links:      copiespb.Dir,
		API:        copiespb.NewCopiesServiceClient(cluster.Conn()),
		Engine:     docker.Engine{},
		Pauser:     pause.New(docker.Engine{}, filepath.Join(env.Path(s.dataDir), "checkpoint"), logger),
		Observe:    observe,
		// Behind NAT, the address at which the others reach the machine is none of its own.
		Listen: func() (net.Listener, error) { return net.Listen("tcp", fmt.Sprintf(":%d", link.Port)) },
		Logger: logger,
	})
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
