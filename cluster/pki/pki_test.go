package pki

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/must"
)

const clusterID = "01JZ0000000000000000000000"

// authority returns a CA that was made a year ago.
func authority(t *testing.T) *CA {
	t.Helper()
	ca, err := NewCA(clusterID, time.Now().Add(-365*day))
	must.NoError(t, err)
	return ca
}

func identity(t *testing.T, ca *CA, nodeID string) *Identity {
	t.Helper()
	return identityOf(t, ca, nodeID, time.Now())
}

// identityOf returns an identity whose certificate was signed at that time.
func identityOf(t *testing.T, ca *CA, nodeID string, signed time.Time) *Identity {
	t.Helper()
	key, err := NewKey()
	must.NoError(t, err)
	der, err := ca.Sign(&key.PublicKey, clusterID, nodeID, Serial([]byte(nodeID)), signed)
	must.NoError(t, err)
	id, err := NewIdentity(clusterID, nodeID, der, [][]byte{ca.DER}, key)
	must.NoError(t, err)
	return id
}

func listen(t *testing.T, id *Identity) *Listener {
	t.Helper()
	l, err := Listen("127.0.0.1:0", id, func(s tls.ConnectionState) bool {
		_, ok := id.Peer(s)
		return ok
	}, hclog.NewNullLogger())
	must.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

func dial(l *Listener, config *tls.Config) error {
	conn, err := tls.Dial("tcp", l.Addr().String(), config)
	if err != nil {
		return err
	}
	defer conn.Close()
	return nil
}

// connect opens a connection until the test ends.
func connect(t *testing.T, l *Listener, config *tls.Config) *tls.Conn {
	t.Helper()
	conn, err := tls.Dial("tcp", l.Addr().String(), config)
	must.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// pinned returns the configuration of a client that trusts ca and has no certificate.
func pinned(t *testing.T, ca *CA) *tls.Config {
	t.Helper()
	config, err := Pinned(clusterID, protocol.Fingerprint(ca.DER))
	must.NoError(t, err)
	return config
}

func TestConnectionsAreSplitByProtocol(t *testing.T) {
	ca := authority(t)
	server, client := identity(t, ca, "a"), identity(t, ca, "b")
	l := listen(t, server)

	connect(t, l, client.Client("a", ALPNRaft))
	raft := <-l.Raft()
	defer raft.Close()
	if id, ok := server.Peer(raft.(*tls.Conn).ConnectionState()); !ok || id != "b" {
		t.Errorf("the Raft peer is %q, %v", id, ok)
	}

	connect(t, l, client.Client("a", ALPNGRPC))
	h2, err := l.GRPC().Accept()
	must.NoError(t, err)
	defer h2.Close()
	if _, info, err := ServerCredentials().ServerHandshake(h2); err != nil || info.AuthType() != "tls" {
		t.Errorf("handshake for gRPC: %v", err)
	}
}

func TestRaftNeedsACertificate(t *testing.T) {
	ca := authority(t)
	l := listen(t, identity(t, ca, "a"))
	config := pinned(t, ca)
	config.NextProtos = []string{ALPNRaft}
	conn := connect(t, l, config)
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a stranger was let in as a Raft peer")
	}
}

func TestClientChecksTheNodeID(t *testing.T) {
	ca, other := authority(t), authority(t)
	l := listen(t, identity(t, ca, "a"))
	b := identity(t, ca, "b")
	if err := dial(l, b.Client("c", ALPNGRPC)); err == nil {
		t.Error("node a passed for node c")
	}
	if err := dial(l, identity(t, other, "b").Client("a", ALPNGRPC)); err == nil {
		t.Error("a node of another cluster was trusted")
	}
}

func TestPinnedClientTrustsOnlyThatCA(t *testing.T) {
	ca, other := authority(t), authority(t)
	l := listen(t, identity(t, ca, "a"))
	for _, tt := range []struct{ name, cluster, fingerprint, want string }{
		{"right", clusterID, protocol.Fingerprint(ca.DER), ""},
		{"other CA", clusterID, protocol.Fingerprint(other.DER), "fingerprint"},
		{"other cluster", "01JZ1111111111111111111111", protocol.Fingerprint(ca.DER), "not a node of cluster"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			config, err := Pinned(tt.cluster, tt.fingerprint)
			must.NoError(t, err)
			err = dial(l, config)
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v", err)
			}
		})
	}
	if _, err := Pinned(clusterID, "sha256:12"); err == nil {
		t.Error("half a fingerprint was accepted")
	}
}

func TestIdleConnectionsDoNotBlockOthers(t *testing.T) {
	ca := authority(t)
	l := listen(t, identity(t, ca, "a"))
	for range maxPending + 50 {
		conn, err := net.Dial("tcp", l.Addr().String())
		must.NoError(t, err)
		defer conn.Close()
	}
	wait.For(t, 10*time.Second, "the port to be full", func() bool { return l.pending.Len() >= maxPending })
	go func() {
		if conn, err := l.GRPC().Accept(); err == nil {
			conn.Close()
		}
	}()
	if err := dial(l, identity(t, ca, "b").Client("a", ALPNGRPC)); err != nil {
		t.Errorf("an honest client was kept out: %v", err)
	}
}

func TestMismatchedFilesAreRefused(t *testing.T) {
	ca, other := authority(t), authority(t)
	cert := identity(t, ca, "a").Certificate()
	der, key := cert.Certificate, cert.PrivateKey.(*ecdsa.PrivateKey)
	wrong := identity(t, ca, "a").Certificate().PrivateKey.(*ecdsa.PrivateKey)
	if _, err := NewIdentity(clusterID, "a", der, [][]byte{ca.DER}, wrong); err == nil {
		t.Error("another key was accepted")
	}
	if _, err := NewIdentity(clusterID, "b", der, [][]byte{ca.DER}, key); err == nil {
		t.Error("another node's certificate was accepted")
	}
	if _, err := NewIdentity(clusterID, "a", der, [][]byte{other.DER}, key); err == nil {
		t.Error("another CA was accepted")
	}
}

func TestRequestProvesTheKey(t *testing.T) {
	key, err := NewKey()
	must.NoError(t, err)
	csr, err := Request(key)
	must.NoError(t, err)
	got, hash, err := CheckRequest(csr)
	if err != nil || !got.Equal(&key.PublicKey) || len(hash) != 32 {
		t.Fatalf("check request: %v", err)
	}
	csr[len(csr)-1] ^= 1
	if _, _, err := CheckRequest(csr); err == nil {
		t.Error("a request with a broken signature was accepted")
	}
}

func TestCAIsLoadedFromItsParts(t *testing.T) {
	ca := authority(t)
	key, err := ca.KeyDER()
	must.NoError(t, err)
	back, err := LoadCA(ca.Chain, key)
	must.NoError(t, err)
	identity(t, back, "a")
	if _, err := LoadCA(authority(t).Chain, key); err == nil {
		t.Error("key and certificate of different CAs were accepted")
	}
}

func TestOnlyCertificatesOfTheClusterPassTheHandshake(t *testing.T) {
	old, other := authority(t), authority(t)
	next, err := old.Successor(clusterID, time.Now())
	must.NoError(t, err)
	next.Chain = [][]byte{next.DER, next.Cross, old.DER}
	server, removed, stranger := identity(t, next, "a"), identity(t, old, "b"), identity(t, other, "b")
	l := listen(t, server)
	handshake := func(id *Identity) error {
		config := id.Client("a", ALPNGRPC)
		config.VerifyConnection = nil // it may not know the server
		conn, err := tls.Dial("tcp", l.Addr().String(), config)
		if err != nil {
			return err
		}
		defer conn.Close()
		accepted := make(chan error, 1)
		go func() {
			_, err := conn.Read(make([]byte, 1))
			accepted <- err
		}()
		select {
		case err := <-accepted:
			return err
		case c := <-l.grpc.conns:
			if id, ok := server.Peer(c.(*unauthenticatedConn).ConnectionState()); ok {
				t.Errorf("%s passes for a node", id)
			}
			return c.Close()
		}
	}
	if err := handshake(removed); err != nil {
		t.Errorf("with the old CA: %v", err)
	}
	if err := handshake(stranger); err == nil {
		t.Error("a certificate of another cluster was accepted")
	}
	if id, ok := removed.ServerPeer(tls.ConnectionState{PeerCertificates: parsed(t, server.Certificate().Certificate)}); !ok || id != "a" {
		t.Error("a node with the old CA does not recognize a server")
	}
}

func parsed(t *testing.T, ders [][]byte) (certs []*x509.Certificate) {
	t.Helper()
	for _, der := range ders {
		cert, err := x509.ParseCertificate(der)
		must.NoError(t, err)
		certs = append(certs, cert)
	}
	return certs
}
