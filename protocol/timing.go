package protocol

import "time"

// Timeouts and intervals that two processes have to agree on. Both sides take
// them from here, so that one cannot be changed without the other;
// TestTimeoutsAllowLostPings checks how they depend on each other.

// Keepalive pings of the HTTP/2 connections.
const (
	// KeepaliveMinInterval is how often servers let clients ping. gRPC closes
	// the connection of a client that pings more often.
	KeepaliveMinInterval = 10 * time.Second
	// ClientKeepalive is the idle time after which a client pings its server. A
	// node sends to each idle entrypoint every EntrypointPing, so entrypoints
	// never need this ping.
	ClientKeepalive = 13 * time.Second
	// ClientKeepaliveTimeout is how long the answer may take.
	ClientKeepaliveTimeout = 3 * time.Second
	// PeerKeepalive and PeerKeepaliveTimeout are the idle time and the timeout between two servers.
	PeerKeepalive        = 12 * time.Second
	PeerKeepaliveTimeout = 5 * time.Second
	// ServerKeepalive and ServerKeepaliveTimeout are for a server's own pings,
	// which find clients that disappeared.
	ServerKeepalive        = 15 * time.Second
	ServerKeepaliveTimeout = 15 * time.Second
)

// Probes that the kernel sends on a connection without traffic. A machine that has lost its power
// or its network closes no connection. The probes detect such a machine, at no cost for the programs.
const (
	// ProbeIdle is how long a connection is idle before the first probe.
	ProbeIdle = 2 * time.Second
	// ProbeInterval is the time between two probes.
	ProbeInterval = time.Second
	// ProbeTimeout is how long the other machine may be silent. Several probes may be lost.
	ProbeTimeout = 5 * time.Second
)

// How soon clients leave a server that runs, but cannot help them.
const (
	// HangTimeout is the longest time until a runner or a command gives up a server that answers nothing. It follows
	// from the probes of package internal/liveness.
	HangTimeout = 5 * ProbeInterval
	// LeaderlessTimeout is how long a server may be without a leader before it asks its clients to move. It is several
	// times as long as an election.
	LeaderlessTimeout = 3 * time.Second
)

// Messages on the long-lived streams of entrypoints, runners and readers.
const (
	// EntrypointPing is the longest interval of an attached entrypoint's pings
	// that servers expect. Entrypoints before release 0.7 use it.
	EntrypointPing = 10 * time.Second
	// EntrypointProbe is the interval at which an entrypoint sends its pings. It is
	// the fastest timer of an idle entrypoint, which moves to another server if
	// a ping has no answer when the next one is due.
	EntrypointProbe = 4 * time.Second
	// UsageInterval is the interval at which an entrypoint reports CPU and memory.
	UsageInterval = 15 * time.Second
	// RunnerPing is the interval of a runner's pings.
	RunnerPing = 15 * time.Second
	// Heartbeat is the interval of messages on a stream without news, such as
	// that of a log reader, in either direction.
	Heartbeat = 15 * time.Second
	// StreamIdleTimeout is how long a server keeps the stream of an entrypoint or
	// runner that sends nothing.
	StreamIdleTimeout = 45 * time.Second
	// NodeIdleTimeout is how long an entrypoint or runner stays with a node that
	// sends nothing. It is shorter than StreamIdleTimeout, so that an entrypoint has
	// moved before its row is marked lost.
	NodeIdleTimeout = 40 * time.Second
)

// Exec sessions.
const (
	// ExecOpenTimeout is how long an entrypoint may take to open the stream of a
	// session, and a node to send its first message.
	ExecOpenTimeout = 10 * time.Second
	// ExecResumeTimeout is how long a session whose stream was lost waits to be
	// resumed. Then its command is killed.
	ExecResumeTimeout = 10 * time.Second
	// ExecExitTimeout replaces ExecResumeTimeout once the command has ended: the exit code waits for
	// so long. It also covers the time in which a silent loss of the connection goes unnoticed.
	ExecExitTimeout = ExecResumeTimeout + 20*time.Second
)

// Jobs.
const (
	// JobLease is how long a runner may work on a job without renewing its lease.
	JobLease = 15 * time.Second
	// JobRenewal is the longest time between two renewals of a lease.
	JobRenewal = 5 * time.Second
	// JobLeaseMargin is how much longer the leader waits before it assigns the job
	// to another runner, and how much earlier the runner stops.
	JobLeaseMargin = 2 * time.Second
)

// DrainTimeout is how long requests of the URL service may take to finish before their
// instances are stopped.
const DrainTimeout = 30 * time.Second

// HeldDrainTimeout replaces DrainTimeout in an atomic update. It is shorter, because all new requests wait meanwhile.
const HeldDrainTimeout = 10 * time.Second

// OutcomeStep is the length of the steps in which a node reports what has become of its visitors' requests.
const OutcomeStep = 20 * time.Second

// AddressTTL is the longest time for which a server lets resolvers keep the addresses of an app's name in the cluster's zone.
const AddressTTL = 10 * time.Second

// ProviderTTL is the TTL of the records that the leader adds at a DNS provider. Few providers allow less.
const ProviderTTL = time.Minute

// ServerPath is where the URL service answers with the ID of its node, whatever the host.
const ServerPath = "/.well-known/waypoint/server"
