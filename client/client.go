// Package client connects a program to a cluster of servers. It keeps a connection to one
// node, moves to another node when that one fails, repeats unary calls with the same
// request id, and adds the token, the protocol ranges and the session index. It sends
// nothing that its server is too old to know. The command line, the runner and the
// entrypoint use it, so it must stay small.
//
// Of the cluster's services it calls only Version.Get itself. It must not know which services
// its callers use.
package client

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/splice"
	"waypoint/protocol"
)

// Config says which cluster to connect to, and with which token.
type Config struct {
	// Addrs are the configured servers as host:port. They are tried in this
	// order unless Spread is set, and are never forgotten.
	Addrs []string
	// Discover returns more addresses of servers. It is called before each try to connect, and may be nil.
	Discover func() []string
	// CA is the cluster's certificate authority: PEM certificates, or
	// "sha256:" and the hex fingerprint of its certificate. It is required;
	// the system's roots are never used.
	CA string
	// Token is sent with each call. It is empty for anonymous calls.
	Token string
	// Ranges are the protocol ranges to send. Default: the ranges of this build.
	Ranges *versionpb.Ranges
	// Spread chooses nodes at random, and moves some clients when a node comes back, so
	// that the load stays even. Runners and entrypoints set it.
	Spread bool
	// Probe makes the client leave a frozen node within 5 s instead of 16 s, at the cost of a call
	// every 2 s while the node is quiet. Runners and commands set it, because somebody waits for them.
	Probe bool
	// Stay keeps the client with Addrs, even if they are drained or have no leader.
	Stay bool
	// Bulk lets each stream receive megabytes ahead of its reader, so that downloads fill a link with a long delay.
	Bulk bool
	// Logger logs when the client changes nodes. Default: no log.
	Logger hclog.Logger
	// Dial opens a TCP connection to host:port. Default: a net.Dialer. Tests set it to reach
	// other network namespaces.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Client is a connection to a cluster. It dials when it is first used. All
// methods may be called from several goroutines.
type Client struct {
	cfg           Config
	ranges        string
	tls           *tls.Config
	creds         credentials.TransportCredentials
	endpoints     *endpoints
	observed      observed
	tuning        tuning
	rebalanced    chan struct{}
	dialing       chan struct{}      // holds a token while a goroutine connects
	allDrainedAt  time.Time          // when only drained nodes last answered; guarded by the token in dialing
	ctx           context.Context    // ends all goroutines of the client
	cancel        context.CancelFunc // called by Close
	everConnected atomic.Bool        // the client has reached a server of this cluster at least once

	mu         sync.Mutex
	current    *nodeConn
	failedNode string                 // address of the node whose connection was current and has failed
	open       map[*nodeConn]struct{} // current, and the older connections that still carry streams
	closed     bool
	tasks      sync.WaitGroup
}

// tuning holds the timeouts of a client, which tests change.
type tuning struct {
	connect time.Duration // limit for connecting to one address, including the first call
	stagger time.Duration // pause until the next address is dialed beside a slow one
	try     time.Duration // limit for the first try of a unary call; it doubles with each try
	slow    time.Duration // a try without an answer after so long makes the client look whether its node can help
	unary   time.Duration // limit for a unary call whose context has no deadline
	longest time.Duration // limit for a unary call whose context has a deadline; half of dedupeWindow
	refresh time.Duration // average pause between two requests for the list of servers
}

func defaultTuning() tuning {
	return tuning{
		connect: 2 * time.Second,
		stagger: 250 * time.Millisecond,
		try:     4 * time.Second,
		slow:    150 * time.Millisecond,
		unary:   15 * time.Second,
		longest: 5 * time.Minute,
		refresh: time.Minute,
	}
}

// New checks the configuration and makes a client; it does not dial. An
// unusable configuration is errs.Invalid.
func New(cfg Config) (*Client, error) {
	if len(cfg.Addrs) == 0 {
		return nil, errs.New(errs.Invalid, "no server address is configured")
	}
	for _, addr := range cfg.Addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, errs.New(errs.Invalid, "server address %q is not host:port: %w", addr, err)
		}
	}
	secure, err := serverTLS(cfg.CA)
	if err != nil {
		return nil, err
	}
	if cfg.Ranges == nil {
		cfg.Ranges = protocol.Current()
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Dial == nil {
		cfg.Dial = dial
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &Client{
		cfg:        cfg,
		ranges:     protocol.EncodeRanges(cfg.Ranges),
		tls:        secure,
		creds:      credentials.NewTLS(secure),
		endpoints:  newEndpoints(cfg.Addrs),
		tuning:     defaultTuning(),
		rebalanced: make(chan struct{}, 1),
		dialing:    make(chan struct{}, 1),
		ctx:        ctx,
		cancel:     cancel,
		open:       make(map[*nodeConn]struct{}),
	}, nil
}

// Conn returns the connection for generated service clients. Unary calls fail over
// between nodes and are repeated with the same request id while that is safe. A stream
// uses the current node and fails with it as errs.Unavailable; a new stream then uses
// another node. All errors are those of package errs.
func (c *Client) Conn() grpc.ClientConnInterface { return conn{c} }

// DialTLS opens a separate connection to a server of the cluster, for a protocol other
// than the API. The client neither uses nor closes it.
func (c *Client) DialTLS(ctx context.Context, addr, alpn string) (*splice.TLSConn, error) {
	raw, err := c.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	config := c.tls.Clone()
	config.NextProtos = []string{alpn}
	conn := splice.TLSClient(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// LearnServers adds addresses that a node has sent.
func (c *Client) LearnServers(addrs []string) { c.endpoints.add(addrs) }

// Servers returns the addresses that the current node has named when the client connected to it, or nil.
func (c *Client) Servers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil {
		return nil
	}
	return slices.Clone(c.current.servers)
}

// Current returns the address of the node that new calls use, or "" if there is no connection.
func (c *Client) Current() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil {
		return ""
	}
	return c.current.addr
}

// Avoid makes the next connection prefer nodes other than addr. If addr is the current
// node, new calls use another node from now on; open streams continue.
func (c *Client) Avoid(addr string) {
	c.endpoints.failed(addr, "avoided on request")
	c.mu.Lock()
	n := c.current
	isCurrent := n != nil && n.addr == addr
	if isCurrent {
		c.failedNode = addr
	}
	c.mu.Unlock()
	if isCurrent {
		c.leave(n)
	}
}

// Prefer makes the next connection try these addresses first, in this order.
func (c *Client) Prefer(addrs []string) { c.endpoints.prefer(addrs) }

// Rebalance receives a value when a client with Spread has moved to another node for an
// even load. The holder of a long stream should then open a new stream and close the old
// one, which keeps working until then.
func (c *Client) Rebalance() <-chan struct{} { return c.rebalanced }

// Close ends every call and stream and waits for the client's goroutines.
func (c *Client) Close() error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}
	c.closed = true
	c.current = nil
	open := slices.Collect(maps.Keys(c.open))
	c.mu.Unlock()
	c.cancel()
	for _, n := range open {
		n.retire()
		n.cc.Close()
	}
	c.tasks.Wait()
	return nil
}

// WithStale allows stale answers for the calls of ctx: the node answers from its own
// state, even without a leader.
func WithStale(ctx context.Context) context.Context {
	return context.WithValue(ctx, staleKey{}, true)
}

// WithRequestID sets the request id of the unary calls of ctx, a ULID, so that a call
// that the caller repeats is carried out once.
func WithRequestID(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, requestIDKey{}, id)
}

// WithRetryLimit sets how long a unary call of ctx is repeated if ctx has no deadline. The default is 15 seconds.
func WithRetryLimit(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, retryLimitKey{}, limit)
}

// WithToken makes the calls of ctx use this token instead of the client's.
func WithToken(ctx context.Context, token string) context.Context {
	return context.WithValue(ctx, tokenKey{}, token)
}

// TokenOf returns the token of WithToken, or "".
func TokenOf(ctx context.Context) string {
	token, _ := ctx.Value(tokenKey{}).(string)
	return token
}

// ForUpgrade lets the calls of ctx change servers of every release, which they must in order to upgrade them.
func ForUpgrade(ctx context.Context) context.Context {
	return context.WithValue(ctx, upgradeKey{}, true)
}

// Sticky makes all streams of ctx, and of contexts derived from it, use the connection of
// the first stream, even when the client has moved its other calls to another node. When the
// connection or the last of these streams has ended, a new stream fails with
// errs.Unavailable.
func Sticky(ctx context.Context) context.Context {
	return context.WithValue(ctx, affinityKey{}, new(affinity))
}

type (
	staleKey      struct{}
	requestIDKey  struct{}
	retryLimitKey struct{}
	tokenKey      struct{}
	upgradeKey    struct{}
	affinityKey   struct{}
)
