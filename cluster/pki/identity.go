package pki

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"waypoint/internal/clock"
	"waypoint/protocol"
)

// The protocols of the shared port, as ALPN names them.
const (
	ALPNGRPC = "h2"
	ALPNRaft = "waypoint-raft"
	ALPNData = protocol.DataALPN
)

// Identity is a node's certificate, which can be renewed, and the CAs whose nodes it trusts. While
// the cluster's CA is replaced, there are two of them.
//
// Nodes do not check when the certificates of other nodes expire: otherwise a wrong clock
// could separate them, and a node that was off for long could not return. The list of members
// decides who belongs to the cluster. Clients do not have that list, so they do check the expiry.
type Identity struct {
	ClusterID string
	NodeID    string

	key     *ecdsa.PrivateKey
	cert    atomic.Pointer[tls.Certificate]
	trusted atomic.Pointer[trust]
	known   atomic.Pointer[trust] // the CAs in the certificate's chain, including those that are no longer trusted
}

// NewIdentity checks that certificate, key and CA belong together, and to the given node
// of the given cluster. The certificate is followed by its CA's chain, and may have expired.
func NewIdentity(clusterID, nodeID string, certs, trusted [][]byte, key *ecdsa.PrivateKey) (*Identity, error) {
	i := &Identity{ClusterID: clusterID, NodeID: nodeID, key: key}
	if err := i.Trust(trusted); err != nil {
		return nil, err
	}
	if err := i.SetCertificate(certs); err != nil {
		return nil, err
	}
	return i, nil
}

// SetCertificate replaces the node's certificate, with its CA's chain, after checking it. New
// connections use it.
func (i *Identity) SetCertificate(certs [][]byte) error {
	if len(certs) < 2 {
		return errors.New("read node certificate: the one of its CA is missing")
	}
	leaf, err := x509.ParseCertificate(certs[0])
	if err != nil {
		return fmt.Errorf("read node certificate: %w", err)
	}
	if !i.key.PublicKey.Equal(leaf.PublicKey) {
		return errors.New("node certificate and node key do not belong together")
	}
	if id, ok := NodeID(leaf, i.ClusterID); !ok || id != i.NodeID {
		return fmt.Errorf("the node certificate is not that of node %s of cluster %s", i.NodeID, i.ClusterID)
	}
	if err := i.trusted.Load().verify(leaf, nil, i.ClusterID); err != nil {
		return fmt.Errorf("check node certificate: %w", err)
	}
	known, err := newTrust(certs[1:])
	if err != nil {
		return err
	}
	i.known.Store(known)
	// The CAs go with the chain so that clients need only a fingerprint.
	i.cert.Store(&tls.Certificate{Certificate: certs, PrivateKey: i.key, Leaf: leaf})
	return nil
}

// Certificate returns the node's certificate with its chain and its key. It must not be
// changed.
func (i *Identity) Certificate() *tls.Certificate { return i.cert.Load() }

// CA returns the certificate, in DER, of the CA that has signed the node's certificate.
func (i *Identity) CA() []byte { return i.Certificate().Certificate[1] }

// Server returns the TLS configuration of the shared port. A client certificate is optional, but must be from the
// cluster. Only Peer tells whether the other side is a node, because nodes that were removed before the CA was
// replaced are let in too, so that they can learn of their removal.
func (i *Identity) Server() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return i.Certificate(), nil },
		ClientAuth:             tls.RequestClientCert,
		VerifyConnection:       i.checkClient,
		NextProtos:             []string{ALPNGRPC, ALPNRaft, ALPNData},
		SessionTicketsDisabled: true,
	}
}

func (i *Identity) checkClient(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	if _, ok := i.Peer(state); ok {
		return nil
	}
	return i.known.Load().verify(state.PeerCertificates[0], nil, i.ClusterID)
}

// Client returns the TLS configuration for calls to the node of that id.
func (i *Identity) Client(nodeID, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return i.Certificate(), nil
		},
		ServerName:         ServerName(i.ClusterID),
		NextProtos:         []string{alpn},
		InsecureSkipVerify: true, // VerifyConnection verifies instead, with the CAs that are trusted at that time.
		VerifyConnection: func(state tls.ConnectionState) error {
			id, ok := i.ServerPeer(state)
			if !ok || id != nodeID {
				return fmt.Errorf("the server's certificate is not that of node %s", nodeID)
			}
			return nil
		},
	}
}

// Peer returns the node id in the certificate of whoever has opened a connection, if a CA that is trusted
// now has signed it. Anybody can connect, so it does not look at further certificates, which would take long.
func (i *Identity) Peer(state tls.ConnectionState) (nodeID string, ok bool) {
	return i.peer(state.PeerCertificates, nil)
}

// ServerPeer returns the node id in the certificate of the server of a connection. It also accepts a CA that
// a trusted CA has signed, because a node that was removed before the CA was replaced must reach the others
// to learn of its removal.
func (i *Identity) ServerPeer(state tls.ConnectionState) (nodeID string, ok bool) {
	return i.peer(state.PeerCertificates, state.PeerCertificates)
}

func (i *Identity) peer(certs, others []*x509.Certificate) (nodeID string, ok bool) {
	if len(certs) == 0 || i.trusted.Load().verify(certs[0], others, i.ClusterID) != nil {
		return "", false
	}
	return NodeID(certs[0], i.ClusterID)
}

// Pinned returns the TLS configuration of a client that knows only the cluster's id
// and the fingerprints of its current or older CAs. The check is part of the handshake, so nothing is
// sent to a server that fails it.
func Pinned(clusterID string, fingerprints ...string) (*tls.Config, error) {
	want := make(map[[sha256.Size]byte]bool)
	for _, fingerprint := range fingerprints {
		hash, err := hex.DecodeString(strings.TrimPrefix(fingerprint, "sha256:"))
		if err != nil || len(hash) != sha256.Size {
			return nil, fmt.Errorf("%q is not the fingerprint of a CA", fingerprint)
		}
		want[[sha256.Size]byte(hash)] = true
	}
	return &tls.Config{
		Time:               clock.Now,
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{ALPNGRPC},
		ServerName:         ServerName(clusterID),
		InsecureSkipVerify: true, // VerifyConnection verifies instead, with the CA from the chain.
		VerifyConnection: func(state tls.ConnectionState) error {
			return verifyPinned(state, clusterID, want)
		},
	}, nil
}

func verifyPinned(state tls.ConnectionState, clusterID string, want map[[sha256.Size]byte]bool) error {
	pool := x509.NewCertPool()
	found := false
	for _, cert := range state.PeerCertificates {
		if want[sha256.Sum256(cert.Raw)] {
			pool.AddCert(cert)
			found = true
		}
	}
	if !found {
		return errors.New("the server shows no CA with the expected fingerprint: " +
			"the cluster's CA may have been replaced several times")
	}
	now := clock.Now()
	leaf := state.PeerCertificates[0]
	if err := checkClock(now, leaf); err != nil {
		return err
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         pool,
		Intermediates: poolOf(state.PeerCertificates[1:]),
		DNSName:       ServerName(clusterID),
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		CurrentTime:   now,
	})
	if err != nil {
		return fmt.Errorf("the server is not a node of cluster %s: %w", clusterID, err)
	}
	return nil
}
