// Package peers finds and connects to the other nodes of the cluster: their
// addresses, one gRPC connection to each, Raft connections, and the identity of a
// node that connects to this one. Every connection is mutually authenticated, so a
// wrong address does no harm. It must not know what is sent over the connections.
package peers

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/gossip"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/pace"
	"waypoint/protocol"
)

// How the connections to peers behave.
const (
	dialTimeout = 5 * time.Second
	redialMin   = 50 * time.Millisecond
	redialMax   = 500 * time.Millisecond
	maxResponse = 16 << 20
	// The windows have a fixed size. To measure a better size, gRPC would ping with each
	// answer, and let a stream whose reader is slow grow to 16 MiB. A node can
	// hold a full window for each log stream whose client does not read.
	streamWindow = 128 << 10
	connWindow   = 8 << 20
)

// Config describes this node and the others.
type Config struct {
	Identity *pki.Identity
	BootID   string // boot ID of this start
	Store    *state.Store
	Gossip   *gossip.Gossip
	Saved    *datadir.Addresses // the addresses from the last run; Peers does not change them
	Ranges   *versionpb.Ranges  // the protocol versions that this node speaks
	Dial     func(addr string, timeout time.Duration) (net.Conn, error)
	Addr     string // the advertised address of this node
	// RetryJoin are addresses where other nodes may be, with commas between them. The default port is 9701.
	RetryJoin string
	// Probe is the time between two checks that a node still answers.
	Probe time.Duration
}

// Peers holds one connection to each other node.
type Peers struct {
	cfg      Config
	caughtUp atomic.Bool // set once the state has recorded this start

	mu     sync.Mutex
	conns  map[string]*link
	closed bool

	foundMu sync.Mutex
	found   map[string]string // addresses where Probe and Search have found nodes, by id

	outboundMu sync.Mutex
	outbound   map[*outbound]struct{} // the open connections for gRPC and Raft, but not for data
	shown      *tls.Certificate       // this node's certificate at the last Redial
}

// New returns Peers without connections. They are made on first use, or by Run.
func New(cfg Config) *Peers {
	return &Peers{
		cfg:      cfg,
		conns:    make(map[string]*link),
		found:    make(map[string]string),
		outbound: make(map[*outbound]struct{}),
		shown:    cfg.Identity.Certificate(),
	}
}

// Peer returns the connection to the node of that id. It is made when it is first
// used and made again when it is lost; the other end must prove to be that node. It is
// shared: do not close it.
func (p *Peers) Peer(nodeID string) (grpc.ClientConnInterface, error) {
	conn, err := p.conn(nodeID)
	if err != nil {
		return nil, err
	}
	return conn.ClientConn, nil
}

func (p *Peers) conn(nodeID string) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errs.New(errs.Unavailable, "this node is shutting down")
	}
	if conn, ok := p.conns[nodeID]; ok {
		return conn, nil
	}
	if !p.exists(nodeID) {
		return nil, errs.New(errs.NotFound, "there is no node %s", nodeID)
	}
	l := new(link)
	conn, err := grpc.NewClient("passthrough:///"+nodeID, p.options(l, nodeID)...)
	if err != nil {
		return nil, errs.New(errs.Internal, "connect to node %s: %w", nodeID, err)
	}
	l.ClientConn = conn
	p.conns[nodeID] = l
	return l, nil
}

func (p *Peers) options(l *link, nodeID string) []grpc.DialOption {
	ranges := protocol.EncodeRanges(p.cfg.Ranges)
	unaryWithRanges := func(
		ctx context.Context, method string, req, reply any,
		cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
	) error {
		ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, ranges)
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	streamWithRanges := func(
		ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn,
		method string, open grpc.Streamer, opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, ranges)
		return open(ctx, desc, cc, method, opts...)
	}
	return []grpc.DialOption{
		grpc.WithTransportCredentials(peerCredentials{credentials.NewTLS(p.config(nodeID, pki.ALPNGRPC))}),
		// Ignore the proxy settings in the environment.
		grpc.WithNoProxy(),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return p.dial(l, nodeID) }),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time:    protocol.PeerKeepalive,
			Timeout: protocol.PeerKeepaliveTimeout,
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: redialMin, Multiplier: 2, Jitter: 0.2, MaxDelay: redialMax},
			MinConnectTimeout: dialTimeout,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithChainUnaryInterceptor(unaryWithRanges),
		grpc.WithChainStreamInterceptor(streamWithRanges),
	}
}

// PeerIdentity returns the id of the node at the other end of a connection. That node must have shown a
// certificate of the cluster's CA, and be listed as a member with the key of that certificate.
func (p *Peers) PeerIdentity(conn tls.ConnectionState) (nodeID string, ok bool) {
	id, ok := p.cfg.Identity.Peer(conn)
	if !ok {
		return "", false
	}
	if node := p.cfg.Store.Read().Node(id); node == nil || !HasKeyOf(node, conn) {
		return "", false
	}
	return id, true
}

// HasKeyOf reports whether the other side of a connection has shown a certificate with the key of this member.
// Whoever has only the CA's key can make a certificate with the member's id, but not with the member's key.
func HasKeyOf(node *clusterpb.Node, conn tls.ConnectionState) bool {
	hash := sha256.Sum256(conn.PeerCertificates[0].RawSubjectPublicKeyInfo)
	return bytes.Equal(hash[:], node.GetKeyHash())
}

// Run keeps a connection to every other member, until ctx ends.
func (p *Peers) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	for range pace.Beats(ctx, time.Second) {
		p.closeRemoved()
		p.connect()
		p.watchNew(ctx, &watching)
	}
	return nil
}

// closeRemoved closes the connections to nodes that are no longer members. It leaves the other
// connections to redial by themselves, which they do often enough. Hurrying them is not safe, because
// ResetConnectBackoff in grpc 1.85.0 reads a map without its lock.
func (p *Peers) closeRemoved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, conn := range p.conns {
		if !p.exists(id) {
			conn.close()
			delete(p.conns, id)
		}
	}
}

// connect connects to every member, so that a newly elected leader is reached at once, and Connected
// tells which members this node reaches. It does not ask gossip, which may miss them all.
func (p *Peers) connect() {
	for _, n := range p.cfg.Store.Read().Nodes() {
		if n.GetId() == p.cfg.Identity.NodeID {
			continue
		}
		if conn, err := p.conn(n.GetId()); err == nil {
			conn.Connect()
		}
	}
}

// watchNew starts to watch the connections that are not watched yet.
func (p *Peers) watchNew(ctx context.Context, watching *sync.WaitGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.conns {
		if l.unwatch != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		l.unwatch = cancel
		watching.Go(func() { l.watch(ctx, p.cfg.Probe) })
	}
}

// Close closes all connections. They are not reopened.
func (p *Peers) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, conn := range p.conns {
		conn.close()
	}
	return nil
}
