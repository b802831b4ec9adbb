package pki

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// trust is a set of CAs. It does not change.
type trust struct {
	certs    []*x509.Certificate // at least one
	pool     *x509.CertPool
	verified sync.Map // caches the hashes of verified certificates, because a peer's is checked at each call
}

// Trust replaces the CAs, given in DER, whose nodes this node trusts. The change also applies to open
// connections: see Peer.
func (i *Identity) Trust(cas [][]byte) error {
	t, err := newTrust(cas)
	if err == nil {
		i.trusted.Store(t)
	}
	return err
}

func newTrust(cas [][]byte) (*trust, error) {
	t := &trust{}
	for _, der := range cas {
		ca, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("read CA certificate: %w", err)
		}
		t.certs = append(t.certs, ca)
	}
	if len(t.certs) == 0 {
		return nil, errors.New("read CA certificate: there is none")
	}
	t.pool = poolOf(t.certs)
	return t, nil
}

// Trusted returns the certificates, in DER, of the CAs whose nodes this node trusts.
func (i *Identity) Trusted() (cas [][]byte) {
	for _, ca := range i.trusted.Load().certs {
		cas = append(cas, ca.Raw)
	}
	return cas
}

// Trusts reports whether exactly these CAs are trusted, in this order.
func (i *Identity) Trusts(cas [][]byte) bool { return slices.EqualFunc(i.Trusted(), cas, bytes.Equal) }

// verify checks that a node's certificate is from one of the CAs, or from a CA in others that they have signed.
func (t *trust) verify(leaf *x509.Certificate, others []*x509.Certificate, clusterID string) error {
	hash := sha256.Sum256(leaf.Raw)
	if _, ok := t.verified.Load(hash); ok {
		return nil
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         t.pool,
		Intermediates: poolOf(others),
		DNSName:       ServerName(clusterID),
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		CurrentTime:   t.founded(),
	})
	if err == nil {
		t.verified.Store(hash, nil)
	}
	return err
}

// founded returns when the first CA of the cluster was made. Every certificate that any CA of the cluster signs
// is valid at that time, so nodes verify certificates as of that time.
func (t *trust) founded() time.Time { return t.certs[0].NotBefore.Add(backdate) }

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
