package daemon

import (
	"context"
	"io"

	"waypoint/agent"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/internal/headtail"
	"waypoint/internal/sdnotify"
)

const serverRunHelp = `Start the first node of a cluster with -bootstrap. It writes the first user token to a
file in its data directory, and prints the commands to log in and to add nodes. Start each further node with a
token from "waypoint server join-token". To restart a node, -data-dir is enough. If root runs it in the data
directory of another user, new files belong to that user.

The node listens on -addr (TLS: API and Raft), -gossip-addr (encrypted), -http-addr (HTTPS: the web UI,
/healthz, /readyz and /metrics) and -url-addr (HTTP and HTTPS: the URLs of apps). If other machines reach it at
different addresses, set -advertise and -gossip-advertise.

` + settingsHelp + ` There, bootstrap, join_token, restore and keyring only apply to the first start.

SIGTERM or Ctrl-C stops the node gracefully: it transfers leadership and finishes open requests. A second signal
exits immediately.`

// recentLogBytes bounds what a server remembers of its own log.
const recentLogBytes = 1 << 20

// serverSettings are the settings of a server node.
type serverSettings struct {
	*settings
	node agent.Config
	log  *cli.Logging
	json bool
}

func newServerSettings() *serverSettings {
	s := &serverSettings{settings: newSettings()}
	nodeFlags(s.Flags, &s.node)
	webFlags(s.Flags, &s.node)
	urlFlags(s.Flags, &s.node)
	dnsProviderFlags(s.Flags, &s.node.DNSProvider)
	auditFlags(s.Flags, &s.node)
	appLogFlags(s.Flags, &s.node)
	raftFlags(s.Flags, &s.node)
	firstStartFlags(s.Flags, &s.node)
	archiveFlags(s.Flags, &s.node)
	s.Bool(&s.json, "json", "once ready, print the node's details as one JSON object")
	s.log = cli.LogFlags(s.Flags, "info")
	s.check = func() []*agent.SettingError { return append(s.node.Mistakes(), s.log.Mistakes()...) }
	s.allowEmpty()
	return s
}

// ServerRunCommand returns the command "server run".
func ServerRunCommand() *cli.Command {
	given := newServerSettings()
	return &cli.Command{
		Synopsis: "Run a server node",
		Help:     serverRunHelp,
		Examples: `waypoint server run -bootstrap -data-dir=n1 -name=n1 -addr=10.0.0.1:9701 -gossip-addr=10.0.0.1:9703
			waypoint server run -join-token=@join.txt -data-dir=n2 -name=n2 -addr=10.0.0.2:9701 -gossip-addr=10.0.0.2:9703
			waypoint server run -restore=waypoint.snapshot -keyring=root.keyring -data-dir=n1
			waypoint server run -data-dir=n1
			waypoint server run -config=/etc/waypoint/server.hcl`,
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

// load returns new settings from all sources. Of s, it uses only the command line.
func (s *serverSettings) load(env *cli.Env) (*serverSettings, error) {
	next := newServerSettings()
	if err := next.settings.load(env, s.settings); err != nil {
		return nil, err
	}
	cfg := &next.node
	paths := []*string{
		&cfg.DataDir, &cfg.HTTP.Cert, &cfg.HTTP.Key, &cfg.Restore, &cfg.Keyring, &cfg.Audit.Log, &cfg.Archives.Dir,
	}
	for _, path := range paths {
		if *path != "" && *path != agent.AuditOff {
			*path = env.Path(*path)
		}
	}
	// A service manager starts the node with the same files and environment every time. Their settings for the first
	// start are therefore ignored once the node has data, and also if a flag says how to start.
	startByFlag := next.IsSet("bootstrap") || next.IsSet("join-token") || next.IsSet("restore")
	if startByFlag || cluster.Initialized(cfg.DataDir) {
		cfg.Bootstrap = cfg.Bootstrap && next.IsSet("bootstrap")
		if !next.IsSet("join-token") {
			cfg.JoinToken = ""
		}
		if !next.IsSet("restore") {
			cfg.Restore, cfg.Keyring = "", ""
		}
	}
	cfg.DNSProvider.CloudflareURL = env.Getenv("CLOUDFLARE_BASE_URL")
	if err := readSecrets(env, cfg); err != nil {
		return nil, err
	}
	return next, next.verify()
}

func (s *serverSettings) run(ctx context.Context, env *cli.Env) error {
	// A bug report gets the beginning and the end of the log.
	s.node.RecentLog = headtail.New(recentLogBytes)
	logging := *env
	logging.Stderr = io.MultiWriter(s.node.RecentLog, env.Stderr)
	logger, err := s.log.Logger(&logging, "waypoint")
	if err != nil {
		return err
	}
	// The file with the join token is read here and not in load, because it may be gone when the settings are reloaded.
	if s.node.JoinToken, err = cli.ReadTrimmed(env, s.node.JoinToken); err != nil {
		return err
	}
	if err := env.AdoptOwner(s.node.DataDir); err != nil {
		return err
	}
	node, err := env.NewNode(ctx, s.node, logger)
	if err != nil {
		return err
	}
	tokenFile, err := saveUserToken(node.Info().UserToken, s.node.DataDir)
	if err != nil {
		return err
	}
	p := process{
		run:    node.Run,
		ready:  node.Ready(),
		check:  node.Check,
		logger: logger,
		status: func() string { return "Node " + node.Info().Name + " is ready at " + node.Info().Addr },
		show: func() error {
			underSystemd := env.Getenv(sdnotify.Variable) != ""
			if underSystemd && !s.json {
				logNode(logger, node.Info(), tokenFile)
				return nil
			}
			return showNode(env, node.Info(), s.node.DataDir, tokenFile, s.json)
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
