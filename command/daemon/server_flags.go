package daemon

import (
	"strings"

	"github.com/posener/complete"

	"waypoint/agent"
	"waypoint/agent/edge/zone/provider"
	"waypoint/command/cli"
	"waypoint/internal/logs/drain"
	"waypoint/internal/logs/history"
)

// remembered introduces the default in the help of a setting that a server remembers in its data directory.
const remembered = "; default: the value from the last start, initially "

// nodeFlags adds the data directory, the name, and the addresses at which nodes and clients reach the node.
func nodeFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.DataDir, "data-dir", "", complete.PredictDirs("*"),
		"data directory (`dir`) of the node; created if missing")
	f.String(&cfg.Name, "name", "", complete.PredictAnything,
		"`name` of the node, unique in the cluster"+remembered+"the host name")
	f.String(&cfg.Addr, "addr", "", complete.PredictAnything,
		"`host:port` to listen on for the API and Raft"+remembered+agent.DefaultAddr)
	f.String(&cfg.Advertise, "advertise", "", complete.PredictAnything,
		"`host:port` at which others reach -addr, if different")
	f.String(&cfg.GossipAddr, "gossip-addr", "", complete.PredictAnything,
		"`host:port` to listen on for gossip, TCP and UDP"+remembered+agent.DefaultGossipAddr)
	f.String(&cfg.GossipAdvertise, "gossip-advertise", "", complete.PredictAnything,
		"`host:port` at which others reach -gossip-addr, if different")
	f.String(&cfg.RetryJoin, "retry-join", "", complete.PredictAnything,
		"`addresses` of other servers, with commas between them, to find them again if all have new ones. "+
			"Names are looked up each time; the default port is 9701"+remembered+"none")
}

// webFlags adds the settings of the port for the web UI, health checks and metrics.
func webFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.HTTP.Addr, "http-addr", "", complete.PredictSet(agent.PortOff),
		"`host:port` to listen on for the web UI, health checks and metrics (HTTPS), or off"+remembered+"port "+
			agent.DefaultHTTPPort+" of the host in -addr, if it is free")
	f.String(&cfg.HTTP.Cert, "http-cert", "", complete.PredictFiles("*"),
		"certificate for -http-addr (PEM `file`, with its chain); default: the node's own certificate")
	f.String(&cfg.HTTP.Key, "http-key", "", complete.PredictFiles("*"), "private key of -http-cert (PEM `file`)")
	f.Bool(&cfg.HTTP.OpenMetrics, "metrics-open", "serve metrics without a token")
}

// urlFlags adds the settings of the ports at which visitors reach apps.
func urlFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.URL.Addr, "url-addr", "", complete.PredictSet(agent.PortOff),
		"`host:port` to listen on for the URLs of apps, or off"+remembered+"port "+agent.DefaultURLPort+
			" of the host in -addr, if it is free")
	f.String(&cfg.URL.HTTPAddr, "url-http-addr", "", complete.PredictSet(agent.PortOff),
		"`host:port` to listen on for URLs without TLS: it redirects to HTTPS and responds to ACME servers, "+
			"which use port 80; or off"+remembered+"off")
	f.String(&cfg.URL.Proxies, "url-proxies", "", complete.PredictSet(agent.PortOff),
		"`networks` of load balancers in front of -url-addr, which report the client's address (PROXY "+
			"protocol or X-Forwarded-For), with commas between them; or off"+remembered+"off")
	f.String(&cfg.URL.DNSAddr, "dns-addr", "", complete.PredictSet(agent.PortOff),
		"`host:port` to listen on for DNS queries about the domain of apps, UDP and TCP; "+
			"resolvers use port 53; or off"+remembered+"off")
	f.String(&cfg.URL.PublicAddrs, "public-addr", "", complete.PredictSet(agent.PublicAuto),
		"IP `addresses` at which visitors reach this server, with commas between them; "+
			"or auto, for the one at which other servers do"+remembered+"auto")
}

// dnsProviderFlags adds the settings with which the leader keeps records at the user's DNS provider.
func dnsProviderFlags(f *cli.Flags, s *provider.Settings) {
	f.String(&s.Provider, "dns-provider", "",
		complete.PredictOr(complete.PredictSet(provider.Cloudflare), complete.PredictFiles("*")),
		"publish the addresses of the servers that are up at this DNS `provider`: cloudflare, or the absolute "+
			"path of a program")
	f.String(&s.Token, "dns-token", "", complete.PredictAnything, "API `token` for -dns-provider; @file reads it from a file")
	f.String(&s.Names, "dns-names", "", complete.PredictAnything,
		"`names` to manage at -dns-provider, with commas between them, like example.com,*.apps.example.com")
}

// auditFlags adds the settings of the audit log.
func auditFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.Audit.Log, "audit-log", "", complete.PredictFiles("*"),
		"`file` for the audit log: who has changed what, read secrets or run commands in instances; or off; "+
			"default: audit.log in the data directory")
	f.Size(&cfg.Audit.Size, "audit-log-size", agent.DefaultAuditLogSize,
		"rename the audit log to FILE.1 when it has this `size`: MiB, or like 1GB")
	f.Uint(&cfg.Audit.Files, "audit-log-files", 4, "keep this `number` of renamed audit logs")
}

// raftFlags adds the settings of Raft, and the limits that protect the replicated state.
func raftFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.Profile, "profile", "", complete.PredictSet(agent.Profiles()...),
		"Raft timeouts (`profile`): lan or wan"+remembered+agent.DefaultProfile)
	f.String(&cfg.LogStore, "log-store", "", complete.PredictSet(agent.LogStores()...),
		"`store` for the Raft log: "+strings.Join(agent.LogStores(), " or ")+remembered+agent.LogStores()[0]+
			`. To change it, use "waypoint server migrate-log"`)
	f.Uint(&cfg.SnapshotAfter, "snapshot-after", 0,
		"take a snapshot after this `number` of log entries"+remembered+"16384")
	f.Duration(&cfg.SnapshotEvery, "snapshot-every", 0,
		"check the number of log entries at this `interval`, plus up to 100% jitter"+remembered+"2m")
	f.Size(&cfg.StateLimit, "state-limit", agent.DefaultStateLimit,
		"accept no new objects while the state of the cluster has more than this `size`: MiB, or like 1GB; "+
			"the same on all servers")
	f.Uint(&cfg.TokenCalls, "token-calls", agent.DefaultTokenCalls,
		"accept this `number` of calls per second from each token, and a fifth as many open calls")
}

// firstStartFlags adds the settings that say how a node with an empty data directory gets its cluster.
func firstStartFlags(f *cli.Flags, cfg *agent.Config) {
	f.Bool(&cfg.Bootstrap, "bootstrap", "create a new cluster; requires an empty data directory")
	f.String(&cfg.JoinToken, "join-token", "", complete.PredictAnything,
		"join a cluster with this `token`; @file reads it from a file")
	f.Duration(&cfg.JoinTimeout, "join-timeout", 0,
		"make no further attempt to join after this `duration`; 0 means to wait until the cluster answers")
	f.String(&cfg.Restore, "restore", "", complete.PredictFiles("*"),
		"restore a cluster, of which no node is left, from this snapshot archive (`file`); "+
			"requires an empty data directory and -keyring")
	f.String(&cfg.Keyring, "keyring", "", complete.PredictFiles("*"),
		"`file` with the root keyring of the cluster to restore")
}

// archiveFlags adds the settings of scheduled snapshot archives.
func archiveFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.Archives.Dir, "archive-dir", "", complete.PredictDirs("*"),
		"save snapshot archives of the cluster to this directory (`dir`); created if missing; default: none are saved")
	f.Duration(&cfg.Archives.Every, "archive-every", agent.DefaultArchiveEvery, "save an archive at this `interval`")
	f.Uint(&cfg.Archives.Keep, "archive-keep", agent.DefaultArchiveKeep, "keep this `number` of archives of this node")
	f.String(&cfg.Archives.Command, "archive-command", "", complete.PredictFiles("*"),
		"`program` to run with the path of each archive, or a shell command, which finds the path in $WAYPOINT_ARCHIVE")
}

// appLogFlags adds the settings of a server's log history and log drains.
func appLogFlags(f *cli.Flags, cfg *agent.Config) {
	f.String(&cfg.History.Age, "log-history", "", complete.PredictSet("7d", history.Off),
		"keep the log lines of apps on disk for this `duration`, like 7d; off removes them"+remembered+history.Off)
	f.Size(&cfg.History.Size, "log-history-size", 0,
		"remove the oldest of these lines when they have this `size`: MiB, or like 1GB"+remembered+"5GB")
	const fromFile = "; @file reads it from a file"
	f.String(&cfg.Drains.Loki, "log-drain-loki", "", complete.PredictAnything,
		"send the log lines of apps to Loki at this `url`"+fromFile)
	f.String(&cfg.Drains.OTLP, "log-drain-otlp", "", complete.PredictAnything,
		"send them by OTLP over HTTP to this `url`"+fromFile)
	f.String(&cfg.Drains.Syslog, "log-drain-syslog", "", complete.PredictAnything,
		"send them by syslog to this `url`, tls://host:port or tcp://host:port"+fromFile)
	f.Size(&cfg.Drains.Buffer, "log-drain-buffer", drain.DefaultBuffer,
		"keep lines of this `size` on disk for each drain while its target fails: MiB, or like 1GB")
}

// readSecrets replaces "@file" by the URL or token in that file.
func readSecrets(env *cli.Env, cfg *agent.Config) (err error) {
	for _, secret := range []*string{&cfg.Drains.Loki, &cfg.Drains.OTLP, &cfg.Drains.Syslog, &cfg.DNSProvider.Token} {
		if *secret, err = cli.ReadTrimmed(env, *secret); err != nil {
			return cli.InvalidSettings(err)
		}
	}
	return nil
}
