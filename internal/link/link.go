// Package link connects servers and machines to the port of a machine service, on which it keeps volumes with copies.
// A machine is known by the hash of its key, which it has reported to the cluster, so no authority signs its
// certificate.
//
// It must not know what is said on these connections.
package link

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"waypoint/api/linkpb"
)

// Port is the TCP port of the machine service.
const Port = 9707

const (
	// A connection with a call under way is checked after pingInterval of silence, and ends after pingTimeout more.
	// gRPC allows no shorter interval.
	pingInterval = 10 * time.Second
	pingTimeout  = 5 * time.Second
	// window is how many bytes of a round may be on their way.
	window = 4 << 20
)

// Target is a machine service.
type Target struct {
	// Addr is an IP address. It has a port only if that is not Port.
	Addr string
	// Key is the KeyOf the service's certificate.
	Key []byte
}

// HostPort returns the address of the target with its port.
func (t Target) HostPort() string {
	if _, _, err := net.SplitHostPort(t.Addr); err == nil {
		return t.Addr
	}
	return net.JoinHostPort(t.Addr, strconv.Itoa(Port))
}

// KeyOf returns the hash by which the cluster knows the owner of a certificate.
func KeyOf(certificate *x509.Certificate) []byte {
	sum := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	return sum[:]
}

// Pool keeps one connection to each machine service. It is safe for concurrent use.
type Pool struct {
	certificate func() *tls.Certificate

	mu     sync.Mutex
	conns  map[string]conn // by address
	closed bool
}

type conn struct {
	*grpc.ClientConn
	key []byte
	own *tls.Certificate // the pool's certificate when the connection was made
}

// NewPool returns a pool whose connections show the certificate that a function returns. When that is another
// one, the pool connects again, because a machine refuses each call with a certificate whose authority was replaced.
func NewPool(certificate func() *tls.Certificate) *Pool {
	return &Pool{certificate: certificate, conns: map[string]conn{}}
}

// Client returns a client for a target. Its calls wait for a connection until their contexts end.
func (p *Pool) Client(t Target) (linkpb.LinkServiceClient, error) {
	if t.Addr == "" || len(t.Key) == 0 {
		return nil, errors.New("the machine's service has not reported its key yet")
	}
	own := p.certificate()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, net.ErrClosed
	}
	known, ok := p.conns[t.Addr]
	if ok && bytes.Equal(known.key, t.Key) && known.own == own {
		return linkpb.NewLinkServiceClient(known), nil
	}
	if ok {
		_ = known.Close() // One of its ends has another identity now.
		delete(p.conns, t.Addr)
	}
	opened, err := p.dial(t)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", t.Addr, err)
	}
	p.conns[t.Addr] = conn{ClientConn: opened, key: t.Key, own: own}
	return linkpb.NewLinkServiceClient(opened), nil
}

func (p *Pool) dial(t Target) (*grpc.ClientConn, error) {
	config := &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return p.certificate(), nil },
		InsecureSkipVerify:   true, // VerifyConnection compares the key instead.
		VerifyConnection: func(state tls.ConnectionState) error {
			if !bytes.Equal(KeyOf(state.PeerCertificates[0]), t.Key) {
				return errors.New("the machine has another key than the cluster knows")
			}
			return nil
		},
	}
	return grpc.NewClient("passthrough:///"+t.HostPort(),
		grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		// To adapt its windows, gRPC would send a ping after each answer.
		grpc.WithStaticStreamWindowSize(window),
		grpc.WithStaticConnWindowSize(4*window),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second,
			},
			MinConnectTimeout: 3 * time.Second,
		}),
	)
}

// Close ends all connections and their calls.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.conns {
		_ = c.Close()
	}
	clear(p.conns)
}

// NewServer returns the other end of a Pool's connections. It accepts only those clients whose certificate passes
// admit. The client has proven that it has the certificate's key, and nothing else.
func NewServer(own *tls.Certificate, admit func(*x509.Certificate) error, options ...grpc.ServerOption) *grpc.Server {
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{*own},
		ClientAuth:             tls.RequireAnyClientCert,
		VerifyConnection:       func(state tls.ConnectionState) error { return admit(state.PeerCertificates[0]) },
		SessionTicketsDisabled: true,
	}
	return grpc.NewServer(append(options,
		grpc.Creds(credentials.NewTLS(config)),
		grpc.ConnectionTimeout(pingTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingTimeout, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: pingInterval}),
		grpc.StaticStreamWindowSize(window),
		grpc.StaticConnWindowSize(4*window),
		grpc.WaitForHandlers(true),
	)...)
}
