// Package pki is the cluster's certificate authority and its TLS: issuing node
// certificates, verifying them on both sides of a connection, and the one port
// that gRPC and Raft share. It must not know membership, Raft or gossip.
//
// Clients pin the authority, and check a server's name instead of its address, so addresses can change. Servers
// ignore whether each other's certificates have expired, so that a wrong clock cannot split the cluster.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"
)

const (
	// caLifetime is long because clients pin the CA. It is replaced on request only.
	caLifetime = 30 * 365 * 24 * time.Hour
	// nodeLifetime is the lifetime of a node's certificate. The node renews the certificate when
	// a third of it is left.
	nodeLifetime = 90 * 24 * time.Hour
	// backdate lets clients work whose clocks are behind, even by years, as on a machine
	// without a battery. It weakens nothing: only this cluster trusts the CA, and it
	// checks membership too.
	backdate = 10 * 365 * 24 * time.Hour
	// maxRequest limits a certificate request, in bytes. Nodes send about 200.
	maxRequest = 16 << 10
)

// NewKey makes a key for a CA or a node.
func NewKey() (*ecdsa.PrivateKey, error) {
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// ServerName is the name in every node's certificate. Clients check it
// instead of a host name, so that addresses may change.
func ServerName(clusterID string) string { return "server." + strings.ToLower(clusterID) }

func nodeURI(clusterID, nodeID string) *url.URL {
	return &url.URL{Scheme: "waypoint", Host: clusterID, Path: "/node/" + nodeID}
}

// NodeID returns the node id in a certificate of this cluster. It does not check the
// signature.
func NodeID(cert *x509.Certificate, clusterID string) (string, bool) {
	if len(cert.URIs) != 1 {
		return "", false
	}
	uri := cert.URIs[0]
	id, ok := strings.CutPrefix(uri.Path, "/node/")
	if !ok || id == "" || uri.Scheme != "waypoint" || uri.Host != clusterID {
		return "", false
	}
	return id, true
}

// CA signs node certificates.
type CA struct {
	DER []byte
	// Cross is a certificate with the same name and key that the previous CA has signed. It is nil for the first CA.
	Cross []byte
	// Chain is sent with each node's certificate. It has the CA's own certificate, and then those
	// for clients that pin an older CA.
	Chain [][]byte

	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewCA makes the authority of a new cluster.
func NewCA(clusterID string, now time.Time) (*CA, error) {
	return newCA(clusterID, now.Add(-backdate), now)
}

// Successor makes the authority that replaces c. Whoever trusts c also trusts the certificates of the successor.
func (c *CA) Successor(clusterID string, now time.Time) (*CA, error) {
	// All authorities of a cluster are valid from the same time on: see trust.founded.
	next, err := newCA(clusterID, c.cert.NotBefore, now)
	if err != nil {
		return nil, err
	}
	next.Cross, err = x509.CreateCertificate(rand.Reader, next.cert, c.cert, next.key.Public(), c.key)
	if err != nil {
		return nil, fmt.Errorf("sign the next CA: %w", err)
	}
	return next, nil
}

func newCA(clusterID string, from, now time.Time) (*CA, error) {
	key, err := NewKey()
	if err != nil {
		return nil, fmt.Errorf("make CA key: %w", err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, fmt.Errorf("make CA key: %w", err)
	}
	serial := Serial(public)
	// The serial number in the subject keeps two CAs of a cluster from having the same name.
	subject := pkix.Name{CommonName: "Waypoint cluster " + clusterID, SerialNumber: serial.Text(16)}
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               subject,
		NotBefore:             from,
		NotAfter:              now.Add(caLifetime),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("make CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make CA certificate: %w", err)
	}
	return &CA{DER: der, Chain: [][]byte{der}, cert: cert, key: key}, nil
}

// LoadCA returns the authority whose key is given in DER. The chain, in DER too, begins with its
// certificate.
func LoadCA(chain [][]byte, keyDER []byte) (*CA, error) {
	if len(chain) == 0 {
		return nil, errors.New("read CA certificate: there is none")
	}
	cert, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return nil, fmt.Errorf("read CA certificate: %w", err)
	}
	key, err := ParseKey(keyDER)
	if err != nil {
		return nil, fmt.Errorf("read CA key: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("read CA: certificate and key do not belong together")
	}
	return &CA{DER: chain[0], Chain: chain, cert: cert, key: key}, nil
}

// KeyDER returns the CA's private key.
func (c *CA) KeyDER() ([]byte, error) { return MarshalKey(c.key) }

// ParseKey reads a private key that MarshalKey wrote.
func ParseKey(der []byte) (*ecdsa.PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, err
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("the key has type %T, it must be ECDSA", parsed)
	}
	return key, nil
}

// MarshalKey returns a private key as PKCS #8 DER.
func MarshalKey(key *ecdsa.PrivateKey) ([]byte, error) { return x509.MarshalPKCS8PrivateKey(key) }

// Request returns a node's certificate request in DER. It only proves that the sender
// has the key; the node's id is sent with it.
func Request(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("make certificate request: %w", err)
	}
	return der, nil
}

// CheckRequest verifies a request and returns its public key and that key's SHA-256.
// Anybody may send a request, so it checks the kind of the key before the signature:
// a large RSA key would take long.
func CheckRequest(csr []byte) (key *ecdsa.PublicKey, hash []byte, err error) {
	if len(csr) > maxRequest {
		return nil, nil, fmt.Errorf("read certificate request: it has %d bytes, at most %d are read",
			len(csr), maxRequest)
	}
	req, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return nil, nil, fmt.Errorf("read certificate request: %w", err)
	}
	key, ok := req.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, nil, errors.New("check certificate request: the key must be ECDSA on P-256")
	}
	if err := req.CheckSignature(); err != nil {
		return nil, nil, fmt.Errorf("check certificate request: %w", err)
	}
	sum := sha256.Sum256(req.RawSubjectPublicKeyInfo)
	return key, sum[:], nil
}

// KeyHash returns the SHA-256 of a public key, as CheckRequest does.
func KeyHash(key any) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	sum := sha256.Sum256(der)
	return sum[:], err
}

// Sign returns a node's certificate, followed by the CA's chain, in DER. Like the CA's certificate,
// it is valid from long before now.
func (c *CA) Sign(key *ecdsa.PublicKey, clusterID, nodeID string, serial *big.Int, now time.Time) ([][]byte, error) {
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: "Waypoint node " + nodeID},
		NotBefore:    c.cert.NotBefore,
		NotAfter:     now.Add(nodeLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:     []string{ServerName(clusterID)},
		URIs:         []*url.URL{nodeURI(clusterID, nodeID)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, c.cert, key, c.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate of node %s: %w", nodeID, err)
	}
	return append([][]byte{der}, c.Chain...), nil
}

// Serial derives a certificate's serial number, which is positive, from the request,
// so that a retry gets the same number.
func Serial(parts ...[]byte) *big.Int {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:", len(p))
		h.Write(p)
	}
	sum := h.Sum(nil)[:16]
	sum[0] = sum[0]&0x7f | 0x40
	return new(big.Int).SetBytes(sum)
}
