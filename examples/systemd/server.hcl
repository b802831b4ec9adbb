# Configuration of a server node, for "waypoint server run -config=/etc/waypoint/server.hcl".
#
# Each setting is also a flag (-log-level) and an environment variable (WAYPOINT_LOG_LEVEL).
# The environment overrides this file, and flags override both. Only data_dir is required.
# Check changes with "waypoint server validate-config FILE". SIGHUP ("systemctl reload")
# applies log_level; other changes need a restart.

data_dir = "/var/lib/waypoint"

# The first start either creates a cluster or joins one; later starts ignore these settings.
# "@" reads a token from a file. Create it with "waypoint server join-token" on a machine
# that is logged in.
# bootstrap  = true
# join_token = "@/etc/waypoint/join-token"

# The node waits until the cluster answers, unless this limits its attempts.
# join_timeout = "10m"

# Or it restores a lost cluster from an archive of "waypoint operator snapshot save", with the
# keyring of one of its nodes.
# restore = "/root/waypoint.snapshot"
# keyring = "/root/root.keyring"

# The node remembers the following settings: a later start without them uses the last values.

# The name must be unique in the cluster. The default is the host name.
# name = "n1"

# Where the node listens for commands, applications and other nodes, and for gossip (TCP and
# UDP). If others reach it at different addresses, set those too.
# addr             = ":9701"
# advertise        = "n1.example.com:9701"
# gossip_addr      = ":9703"
# gossip_advertise = "n1.example.com:9703"

# Where other servers are, to find them again if all have new addresses. Names are looked up each
# time; one that leads to all servers is enough.
# retry_join = "waypoint.example.com"

# Where the node serves the web UI, health checks and metrics by HTTPS, or "off".
# http_addr = ":9702"

# Where the node serves the URLs of apps by HTTP and HTTPS, or "off".
# url_addr = ":9704"

# Where it redirects from HTTP to HTTPS and answers ACME servers, or "off".
# url_http_addr = ":80"

# Networks of load balancers in front of url_addr, which say who the client is, or "off".
# url_proxies = "10.0.0.0/8"

# Where the node answers DNS queries about the domain of apps (UDP and TCP), or "off".
# dns_addr = ":53"

# The leader keeps the addresses of the servers that are up in these names at your DNS provider:
# "cloudflare", or the path of a program. All servers must have the same.
# dns_provider = "cloudflare"
# dns_token = "TOKEN"
# dns_names = "example.com,*.apps.example.com"

# The IP addresses at which visitors reach this machine, if not that of advertise.
# public_addr = "203.0.113.11,2001:db8::11"

# Raft timeouts: "lan", or "wan" for longer distances. All nodes must use the same.
# profile = "lan"

# Raft log: "wal" or "bolt". To change it later, use "waypoint server migrate-log".
# log_store = "wal"

# Take a snapshot after this number of log entries, which is checked at this interval.
# snapshot_after = 16384
# snapshot_every = "2m"

# Keep the log lines of apps on disk for so long and up to this size. "off" removes them.
# log_history      = "7d"
# log_history_size = "5GB"

# The node does not remember the settings below.

# Send the log lines of apps to other systems, with a buffer of this number of MiB for each.
# log_drain_loki   = "https://loki.example.com"
# log_drain_otlp   = "https://otel.example.com:4318"
# log_drain_syslog = "tls://logs.example.com:6514"
# log_drain_buffer = 256

# The certificate for http_addr. The default is the node's own.
# http_cert = "/etc/waypoint/https.crt"
# http_key  = "/etc/waypoint/https.key"

# While the state of the cluster has more than this number of MiB, it accepts no new objects. A
# server needs up to five times as much memory. Use the same value on all servers.
# state_limit = 512

# Answer this number of calls per second for each token, and a fifth of it at the same time. Clients
# that make more wait.
# token_calls = 10000

# Save snapshot archives of the cluster to this directory, which must be outside of data_dir,
# at this interval, and keep this number of them.
# archive_dir   = "/var/lib/waypoint-archives"
# archive_every = "1h"
# archive_keep  = 72

# A program to run with the path of each archive, or a shell command, which sends it away.
# archive_command = "curl -fsS -T $WAYPOINT_ARCHIVE https://backup.example.com/waypoint/"

# Serve metrics without a token.
# metrics_open = false

# The audit log says who has changed what, read secrets or run commands in instances; or "off". When
# it has this size in MiB, it is renamed to audit.log.1 and so on; so many renamed files are kept.
# audit_log       = "/var/lib/waypoint/audit.log"
# audit_log_size  = 50
# audit_log_files = 4

# The log is written to standard error: trace, debug, info, warn, error or off; text or json.
# log_level  = "info"
# log_format = "text"
