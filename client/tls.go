package client

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"waypoint/errs"
)

const pinPrefix = "sha256:"

// serverTLS returns a configuration that accepts the servers of one certificate authority, given as PEM or
// fingerprint. A server needs a certificate for a name "server.<cluster id>". Its host name
// is not checked, so that addresses may change.
func serverTLS(ca string) (*tls.Config, error) {
	roots, err := parseCA(strings.TrimSpace(ca))
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2"},
		// VerifyConnection replaces the standard check, which needs a host name.
		InsecureSkipVerify: true,
		VerifyConnection:   func(cs tls.ConnectionState) error { return verifyServer(cs, roots) },
	}, nil
}

// rootsOf returns the trusted authorities for a certificate chain.
type rootsOf func(chain []*x509.Certificate) (*x509.CertPool, error)

func parseCA(ca string) (rootsOf, error) {
	if ca == "" {
		return nil, errs.New(errs.Invalid, "no server CA is configured: give its PEM, or sha256: and its fingerprint")
	}
	if digits, ok := strings.CutPrefix(ca, pinPrefix); ok {
		pin, err := hex.DecodeString(strings.ReplaceAll(digits, ":", ""))
		if err != nil || len(pin) != sha256.Size {
			return nil, errs.New(errs.Invalid, "server CA fingerprint %q is not sha256: and 64 hex digits", ca)
		}
		return pinned(pin), nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(ca)) {
		return nil, errs.New(errs.Invalid, "server CA is neither PEM nor a sha256: fingerprint")
	}
	return func([]*x509.Certificate) (*x509.CertPool, error) { return pool, nil }, nil
}

// pinned trusts the authority in the chain whose certificate has this SHA-256 hash.
func pinned(pin []byte) rootsOf {
	return func(chain []*x509.Certificate) (*x509.CertPool, error) {
		for _, cert := range chain {
			sum := sha256.Sum256(cert.Raw)
			if cert.BasicConstraintsValid && cert.IsCA && subtle.ConstantTimeCompare(sum[:], pin) == 1 {
				pool := x509.NewCertPool()
				pool.AddCert(cert)
				return pool, nil
			}
		}
		return nil, fmt.Errorf("the server's chain has no authority with the fingerprint %s%x", pinPrefix, pin)
	}
}

// untrustedError says that the other side is no server of this cluster. Trying again does
// not help.
type untrustedError struct{ why error }

func (e untrustedError) Error() string { return e.why.Error() }
func (e untrustedError) Unwrap() error { return e.why }

func verifyServer(cs tls.ConnectionState, roots rootsOf) error {
	if err := checkServer(cs, roots); err != nil {
		return untrustedError{err}
	}
	return nil
}

func checkServer(cs tls.ConnectionState, roots rootsOf) error {
	if len(cs.PeerCertificates) == 0 {
		return errors.New("the server has sent no certificate")
	}
	pool, err := roots(cs.PeerCertificates)
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, cert := range cs.PeerCertificates[1:] {
		intermediates.AddCert(cert)
	}
	leaf := cs.PeerCertificates[0]
	_, err = leaf.Verify(x509.VerifyOptions{
		Roots:         pool,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return fmt.Errorf(
			"this machine's clock says %s, but the server's certificate is valid from %s to %s: set the clock",
			time.Now().UTC().Format(time.DateTime),
			leaf.NotBefore.Format(time.DateOnly), leaf.NotAfter.Format(time.DateOnly))
	}
	if err != nil {
		return fmt.Errorf("verify the server's certificate: %w", err)
	}
	for _, name := range leaf.DNSNames {
		if strings.HasPrefix(name, "server.") {
			return nil
		}
	}
	return errors.New("the certificate is not that of a server: it has no name server.<cluster id>")
}
