// Package serve builds a node's gRPC server: the limits of its transport and the
// chain of interceptors that every call of every service passes. In order:
// panics and failures are logged and converted to a status; the protocol version
// is negotiated; the caller is authenticated and authorized; the request id is
// checked; the node catches up with the newest state that the caller has seen;
// the lengths of the fields of each message are checked.
// The package must not know services or consensus.
package serve

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"waypoint/api/policypb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/audit"
	"waypoint/rpc/policy"
)

// Limits of the transport. They bound the memory that a caller can use.
const (
	// MaxMessage is the largest message that a method takes, in bytes.
	MaxMessage = 4 << 20
	// transportMaxMessage is the limit that gRPC enforces itself. It is higher than MaxMessage so that a
	// message that is a little too long gets a helpful error.
	transportMaxMessage = 2 * MaxMessage
	// maxStreams bounds the calls at a time on one connection. Between two
	// nodes one connection carries every log reader.
	maxStreams = 2048
	// maxHeader bounds a call's headers, in bytes.
	maxHeader = 16 << 10
	// The flow control windows have fixed sizes. To tune them, gRPC would ping the caller
	// with each request, which costs as much as a small call.
	streamWindow = 512 << 10
	connWindow   = 4 << 20
	// handshakeWait bounds a connection's handshake.
	handshakeWait = 20 * time.Second
)

// Peers identifies the node at the other end of a connection.
type Peers interface {
	// PeerIdentity returns the id of the listed node whose verified client
	// certificate the connection carries.
	PeerIdentity(state tls.ConnectionState) (nodeID string, ok bool)
}

// Config configures a server. All fields without a documented default are
// required.
type Config struct {
	Store *state.Store
	// ReadBarrier is call.Consensus.ReadBarrier.
	ReadBarrier func(context.Context) error
	Peers       Peers
	// Credentials handshake connections. For a certificate to count, AuthInfo must
	// be credentials.TLSInfo or have the methods of unauthenticatedConn, which limit a connection.
	Credentials credentials.TransportCredentials
	// NodeName names this node in errors, so that people find the right log.
	NodeName string
	Logger   hclog.Logger

	// Health answers the standard health service. Default: serving.
	Health healthpb.HealthServer
	// Ranges are the protocol ranges of this node. Default: the build's.
	Ranges *versionpb.Ranges
	// Now is the cluster's time. Default: time.Now.
	Now func() time.Time
	// Latest is the time by which tokens expire. It is later than Now while the servers' clocks are in doubt. Default: Now.
	Latest func() time.Time
	// TokenCalls is how many calls per second the node takes from each token; default: DefaultTokenCalls.
	TokenCalls int
	// Audit takes the lines of the audit log; see package audit. Default: no audit log.
	Audit func(line []byte)
	// UIKey proves that a call comes from this node's web UI, so that the browser's address in it can be trusted.
	UIKey string
}

// Server is a gRPC server whose every method has a policy.
type Server struct {
	*grpc.Server
	// Durations measures how long calls take, for monitoring.
	Durations prometheus.Collector

	chain    *chain
	policies *policy.Table
	watching task.WaitGroup // the goroutines that watch the tokens of open streams
}

// New returns a server with health and reflection registered. It fails if a
// method of this project declares no policy. Register services, then Serve.
func New(cfg Config) (*Server, error) {
	table, err := policy.Load()
	if err != nil {
		return nil, err
	}
	if cfg.Ranges == nil {
		cfg.Ranges = protocol.Current()
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Latest == nil {
		cfg.Latest = cfg.Now
	}
	if cfg.Health == nil {
		cfg.Health = health.NewServer()
	}
	server := &Server{policies: table}
	server.chain = &chain{
		Config:    cfg,
		policies:  table,
		durations: newCallDurations(),
		watching:  &server.watching,
		callers:   newCallers(),
	}
	quotaOwner := func(tokenID string) string { return cfg.Store.Read().QuotaOwner(tokenID) }
	server.chain.calls = newTokenCalls(cfg.TokenCalls, quotaOwner)
	server.Durations = server.chain.durations
	server.Server = grpc.NewServer(options(cfg, server.chain)...)
	healthpb.RegisterHealthServer(server, cfg.Health)
	reflection.Register(server)
	return server, nil
}

func options(cfg Config, c *chain) []grpc.ServerOption {
	recorder := audit.New(audit.Config{
		Add:      cfg.Audit,
		Policies: c.policies,
		NodeName: cfg.NodeName,
		UIKey:    cfg.UIKey,
		Now:      cfg.Now,
	})
	return []grpc.ServerOption{
		grpc.Creds(cfg.Credentials),
		grpc.ConnectionTimeout(handshakeWait),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             protocol.KeepaliveMinInterval,
			PermitWithoutStream: true,
		}),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time:    protocol.ServerKeepalive,
			Timeout: protocol.ServerKeepaliveTimeout,
		}),
		grpc.ReadBufferSize(0), // saves 32 KiB a connection
		// Half of a call's headers are new each time, so a compression table of recent headers
		// costs more work than it saves, and 2 KiB for each connection.
		grpc.HeaderTableSize(0),
		grpc.MaxRecvMsgSize(transportMaxMessage),
		grpc.ForceServerCodecV2(newCodec()),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeader),
		grpc.InTapHandle(c.limitUnauthenticated),
		grpc.WaitForHandlers(true),
		grpc.ChainUnaryInterceptor(recorder.Unary, c.measuredUnary),
		grpc.ChainStreamInterceptor(recorder.Stream, c.measuredStream),
		grpc.UnknownServiceHandler(unknownMethod),
	}
}

// unknownMethod is never reached: the chain refuses a method without a policy
// first. It exists so that the chain also sees unknown methods.
func unknownMethod(any, grpc.ServerStream) error {
	return errs.New(errs.Unimplemented, "this node does not know the method")
}

// Check fails if a registered method has no policy.
func (s *Server) Check() error { return s.policies.Check(s.GetServiceInfo()) }

// CheckUser returns nil if an HTTP authorization header has the valid token of a user who may read everything. It is
// for requests that do not come by gRPC.
func (s *Server) CheckUser(ctx context.Context, header string) error {
	if header == "" {
		return errs.New(errs.Unauthenticated,
			"the request has no token: send the header \"Authorization: Bearer TOKEN\" with the token of a user")
	}
	_, found, err := s.chain.verify(ctx, header)
	if err != nil {
		return err
	}
	if found.caller != policypb.Caller_CALLER_USER {
		return errs.New(errs.PermissionDenied,
			"this is for users, and the token is that of %s: make a user token with \"waypoint token create\"",
			callerWord(found.caller))
	}
	if !found.scope.All() {
		return errs.New(errs.PermissionDenied,
			"this is about all projects, and the token is for some of them: make one without -project")
	}
	return nil
}

// Serve serves the connections of listener until Stop or GracefulStop. It
// refuses to start if a registered method has no policy.
func (s *Server) Serve(listener net.Listener) error {
	if err := s.Check(); err != nil {
		return err
	}
	return s.Server.Serve(listener)
}

// Stop ends every call and connection at once and waits for all handlers.
func (s *Server) Stop() {
	s.Server.Stop()
	s.watching.Wait()
}

// GracefulStop takes no new call and waits until the running ones have ended.
func (s *Server) GracefulStop() {
	s.Server.GracefulStop()
	s.watching.Wait()
}
