// Package testcert makes certificates for tests. It shares no code with cluster/pki.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"testing"
	"time"
)

// CA is a certificate authority. What it issues is valid as long as it is.
type CA struct {
	Cert *x509.Certificate
	key  any
}

// NewCA returns an authority with a new key, which is valid for an hour.
func NewCA(t testing.TB) *CA {
	t.Helper()
	return newCA(t, time.Hour)
}

// NewLastingCA is like NewCA, for ten years.
func NewLastingCA(t testing.TB) *CA {
	t.Helper()
	return newCA(t, 10*365*24*time.Hour)
}

func newCA(t testing.TB, lifetime time.Duration) *CA {
	t.Helper()
	pair := sign(t, nil, lifetime, &x509.Certificate{
		Subject: pkix.Name{CommonName: "test CA"},
		IsCA:    true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	return &CA{Cert: pair.Leaf, key: pair.PrivateKey}
}

// PEM returns the authority's certificate.
func (ca *CA) PEM() string { return string(encode("CERTIFICATE", ca.Cert.Raw)) }

// Pin returns the authority's fingerprint, as clients are given it.
func (ca *CA) Pin() string { return fmt.Sprintf("sha256:%x", sha256.Sum256(ca.Cert.Raw)) }

// Issue returns a certificate for servers and clients of that common and DNS name, or IP address. Its chain holds the authority.
func (ca *CA) Issue(t testing.TB, name string) tls.Certificate {
	t.Helper()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if ip := net.ParseIP(name); ip != nil {
		template.IPAddresses = []net.IP{ip}
	}
	pair := sign(t, ca, time.Until(ca.Cert.NotAfter), template)
	pair.Certificate = append(pair.Certificate, ca.Cert.Raw)
	return pair
}

// SelfSigned returns a certificate for the DNS names. With a negative lifetime it has expired.
func SelfSigned(t testing.TB, lifetime time.Duration, names ...string) tls.Certificate {
	t.Helper()
	return sign(t, nil, lifetime, &x509.Certificate{DNSNames: names})
}

// PEM encodes a certificate, without its chain, and its key.
func PEM(t testing.TB, pair tls.Certificate) (cert, key []byte) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatalf("encode key: %v", err)
	}
	return encode("CERTIFICATE", pair.Leaf.Raw), encode("PRIVATE KEY", der)
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// sign certifies a new key. Without an authority, the key signs for itself.
func sign(t testing.TB, ca *CA, lifetime time.Duration, template *x509.Certificate) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatalf("make key: %v", err)
	}
	if ca == nil {
		ca = &CA{Cert: template, key: key}
	}
	template.NotAfter = time.Now().Add(lifetime)
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Cert, key.Public(), ca.key)
	if err != nil {
		t.Fatalf("sign certificate: %v", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatalf("parse certificate: %v", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}
