package rpctest

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"waypoint/test/testcert"
)

// serverName is the name in the test server's certificate.
const serverName = "server.test"

// Authority is the CA of a fixture. It identifies nodes that are listed in the state
// by the common name of their certificates.
type Authority struct {
	fixture *Fixture
	ca      *testcert.CA
}

func (a *Authority) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.ca.Cert)
	return pool
}

func (a *Authority) serverTLS(t testing.TB) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{a.ca.Issue(t, serverName)},
		ClientAuth:   tls.VerifyClientCertIfGiven,
		ClientCAs:    a.pool(),
		MinVersion:   tls.VersionTLS13,
	}
}

func (a *Authority) clientTLS() *tls.Config {
	return &tls.Config{RootCAs: a.pool(), ServerName: serverName, MinVersion: tls.VersionTLS13}
}

func (a *Authority) nodeTLS(t testing.TB, nodeID string) *tls.Config {
	cfg := a.clientTLS()
	cfg.Certificates = []tls.Certificate{a.ca.Issue(t, nodeID)}
	return cfg
}

// PeerIdentity returns the id of the listed node at the other end.
func (a *Authority) PeerIdentity(connection tls.ConnectionState) (string, bool) {
	if len(connection.VerifiedChains) == 0 {
		return "", false
	}
	id := connection.VerifiedChains[0][0].Subject.CommonName
	return id, a.fixture.Store.Read().Node(id) != nil
}
