package daemon

import (
	"context"
	"strings"

	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/cluster"
	"waypoint/command/cli"
	"waypoint/internal/sdnotify"
)

const serverRunHelp = `Start the first node of a cluster with -bootstrap. It writes the first user token to a file in its data directory, and prints the commands to log in and to add nodes. Start each further node with a token from "waypoint server join-token". To restart a node, -data-dir is enough. If root runs it in the data directory of another user, new files belong to that user.

The node listens on -addr (TLS: API and Raft), -gossip-addr (encrypted), -http-addr (HTTPS: the web UI, /healthz, /readyz and /metrics) and -url-addr (HTTP and HTTPS: the URLs of apps). If other machines reach it at different addresses, set -advertise and -gossip-advertise.

` + settingsHelp + ` There, bootstrap, join_token, restore and keyring only apply to the first start.

SIGTERM or Ctrl-C stops the node gracefully: it transfers leadership and finishes open requests. A second signal exits immediately.`

// serverSettings are the settings of a server node.
type serverSettings struct {
	*settings
	node agent.Config
	log  *cli.Logging
	json bool
}

func newServerSettings() *serverSettings {
	s := &serverSettings{settings: newSettings()}
	cfg := &s.node
	remembered := "; default: the value from the last start, initially "
	s.String(&cfg.DataDir, "data-dir", "", complete.PredictDirs("*"), "data directory (`dir`) of the node; created if missing")
	s.String(&cfg.Name, "name", "", complete.PredictAnything, "`name` of the node, unique in the cluster"+remembered+"the host name")
	s.String(&cfg.Addr, "addr", "", complete.PredictAnything, "`host:port` to listen on for the API and Raft"+remembered+agent.DefaultAddr)
	s.String(&cfg.Advertise, "advertise", "", complete.PredictAnything, "`host:port` at which others reach -addr, if different")
	s.String(&cfg.GossipAddr, "gossip-addr", "", complete.PredictAnything, "`host:port` to listen on for gossip, TCP and UDP"+remembered+agent.DefaultGossipAddr)
	s.String(&cfg.GossipAdvertise, "gossip-advertise", "", complete.PredictAnything, "`host:port` at which others reach -gossip-addr, if different")
	s.String(&cfg.RetryJoin, "retry-join", "", complete.PredictAnything, "`addresses` of other servers, with commas between them, to find them again if all have new ones. Names are looked up each time; the default port is 9701"+remembered+"none")
	s.String(&cfg.HTTP.Addr, "http-addr", "", complete.PredictSet(agent.PortOff), "`host:port` to listen on for the web UI, health checks and metrics (HTTPS), or off"+remembered+"port "+agent.DefaultHTTPPort+" of the host in -addr, if it is free")
	s.String(&cfg.HTTP.Cert, "http-cert", "", complete.PredictFiles("*"), "certificate for -http-addr (PEM `file`, with its chain); default: the node's own certificate")
	s.String(&cfg.HTTP.Key, "http-key", "", complete.PredictFiles("*"), "private key of -http-cert (PEM `file`)")
	s.Bool(&cfg.HTTP.OpenMetrics, "metrics-open", "serve metrics without a token")
	s.String(&cfg.URL.Addr, "url-addr", "", complete.PredictSet(agent.PortOff), "`host:port` to listen on for the URLs of apps, or off"+remembered+"port "+agent.DefaultURLPort+" of the host in -addr, if it is free")
	s.String(&cfg.URL.HTTPAddr, "url-http-addr", "", complete.PredictSet(agent.PortOff), "`host:port` to listen on for URLs without TLS: it redirects to HTTPS and answers ACME servers, which use port 80; or off"+remembered+"off")
	s.String(&cfg.URL.Proxies, "url-proxies", "", complete.PredictSet(agent.PortOff), "`networks` of load balancers in front of -url-addr, which say who the client is (PROXY protocol or X-Forwarded-For), with commas between them; or off"+remembered+"off")
	s.String(&cfg.URL.DNSAddr, "dns-addr", "", complete.PredictSet(agent.PortOff), "`host:port` to listen on for DNS queries about the domain of apps, UDP and TCP; resolvers use port 53; or off"+remembered+"off")
	s.String(&cfg.URL.PublicAddrs, "public-addr", "", complete.PredictSet(agent.PublicAuto), "IP `addresses` at which visitors reach this server, with commas between them; or auto, for the one at which other servers do"+remembered+"auto")
	s.String(&cfg.Audit.Log, "audit-log", "", complete.PredictFiles("*"), "`file` for the audit log: who has changed what, read secrets or run commands in instances; or off; default: audit.log in the data directory")
	s.Size(&cfg.Audit.Size, "audit-log-size", agent.DefaultAuditLogSize, "rename the audit log to FILE.1 when it has this `size`: MiB, or like 1GB")
	s.Uint(&cfg.Audit.Files, "audit-log-files", 4, "keep this `number` of renamed audit logs")
	appLogFlags(s.Flags, cfg, remembered)
	s.String(&cfg.Profile, "profile", "", complete.PredictSet(agent.Profiles()...), "Raft timeouts (`profile`): lan or wan"+remembered+agent.DefaultProfile)
	s.String(&cfg.LogStore, "log-store", "", complete.PredictSet(agent.LogStores()...), "`store` for the Raft log: "+strings.Join(agent.LogStores(), " or ")+remembered+agent.LogStores()[0]+". To change it, use \"waypoint server migrate-log\"")
	s.Uint(&cfg.SnapshotAfter, "snapshot-after", 0, "take a snapshot after this `number` of log entries"+remembered+"16384")
	s.Duration(&cfg.SnapshotEvery, "snapshot-every", 0, "check the number of log entries at this `interval`, plus up to 100% jitter"+remembered+"2m")
	s.Size(&cfg.StateLimit, "state-limit", agent.DefaultStateLimit, "accept no new objects while the state of the cluster has more than this `size`: MiB, or like 1GB; the same on all servers")
	s.Uint(&cfg.TokenCalls, "token-calls", agent.DefaultTokenCalls, "answer this `number` of calls per second for each token, and a fifth at the same time")
	s.Bool(&cfg.Bootstrap, "bootstrap", "create a new cluster; requires an empty data directory")
	s.String(&cfg.JoinToken, "join-token", "", complete.PredictAnything, "join a cluster with this `token`; @file reads it from a file")
	s.String(&cfg.Restore, "restore", "", complete.PredictFiles("*"), "restore a cluster, of which no node is left, from this snapshot archive (`file`); requires an empty data directory and -keyring")
	s.String(&cfg.Keyring, "keyring", "", complete.PredictFiles("*"), "`file` with the root keyring of the cluster to restore")
	s.String(&cfg.Archives.Dir, "archive-dir", "", complete.PredictDirs("*"), "save snapshot archives of the cluster to this directory (`dir`); created if missing; default: none are saved")
	s.Duration(&cfg.Archives.Every, "archive-every", agent.DefaultArchiveEvery, "save an archive at this `interval`")
	s.Uint(&cfg.Archives.Keep, "archive-keep", agent.DefaultArchiveKeep, "keep this `number` of archives of this node")
	s.String(&cfg.Archives.Command, "archive-command", "", complete.PredictFiles("*"), "`program` to run with the path of each archive, or a shell command, which finds the path in $WAYPOINT_ARCHIVE")
	s.Bool(&s.json, "json", "once ready, print the node's details as one JSON object")
	s.log = cli.LogFlags(s.Flags, "info")
	s.check = func() []*agent.SettingError { return append(s.node.Mistakes(), s.log.Mistakes()...) }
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

// load returns the settings from all sources.
func (s *serverSettings) load(env *cli.Env) (*serverSettings, error) {
	next := newServerSettings()
	if err := next.settings.load(env, s.settings); err != nil {
		return nil, err
	}
	cfg := &next.node
	for _, path := range []*string{&cfg.DataDir, &cfg.HTTP.Cert, &cfg.HTTP.Key, &cfg.Restore, &cfg.Keyring, &cfg.Audit.Log, &cfg.Archives.Dir} {
		if *path != "" && *path != agent.AuditOff {
			*path = env.Path(*path)
		}
	}
	byFlag := next.IsSet("bootstrap") || next.IsSet("join-token") || next.IsSet("restore")
	if byFlag || cluster.Initialized(cfg.DataDir) {
		// A service manager starts the node with the same files and environment every time.
		cfg.Bootstrap = cfg.Bootstrap && next.IsSet("bootstrap")
		if !next.IsSet("join-token") {
			cfg.JoinToken = ""
		}
		if !next.IsSet("restore") {
			cfg.Restore, cfg.Keyring = "", ""
		}
	}
	if err := readDrainURLs(env, &cfg.Drains); err != nil {
		return nil, err
	}
	return next, next.verify()
}

func (s *serverSettings) run(ctx context.Context, env *cli.Env) error {
	logger, err := s.log.Logger(env, "waypoint")
	if err != nil {
		return err
	}
	// Only for the first start: a reload would not find the file of a token that was used.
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
		run: node.Run, ready: node.Ready(), logger: logger,
		status: func() string { return "Node " + node.Info().Name + " is ready at " + node.Info().Addr },
		show: func() error {
			if env.Getenv(sdnotify.Variable) != "" && !s.json {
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
