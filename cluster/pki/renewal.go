package pki

import (
	"crypto/x509"
	"fmt"
	"time"
)

// NeedsRenewal reports whether a third of the life of the node's certificate is left, or
// less. certain says that now is known to be right. In that case it also reports a certificate that expires
// later than a new one would, because it was signed with a clock that was ahead or by an old release.
func (i *Identity) NeedsRenewal(now time.Time, certain bool) bool {
	left := i.Certificate().Leaf.NotAfter.Sub(now)
	return left <= nodeLifetime/3 || certain && left > nodeLifetime+time.Hour
}

// Renewed returns a certificate for the node's key, signed by its cluster's CA, with the CA's chain, in DER.
func (i *Identity) Renewed(ca *CA, now time.Time) ([][]byte, error) {
	serial := Serial([]byte(i.NodeID), []byte(now.Format(time.RFC3339Nano)))
	return ca.Sign(&i.key.PublicKey, i.ClusterID, i.NodeID, serial, now)
}

// CheckClock returns an error if no certificate of the cluster can be valid at the time that
// this machine's clock shows, as in 1970: clients on the machine could not connect.
func (i *Identity) CheckClock(now time.Time) error { return checkClock(now, i.trusted.Load().certs[0]) }

// checkClock returns an error if a certificate is not valid now. The error blames the clock, because nodes
// renew their certificates in time.
func checkClock(now time.Time, cert *x509.Certificate) error {
	if !now.Before(cert.NotBefore) && !now.After(cert.NotAfter) {
		return nil
	}
	return fmt.Errorf("this machine's clock says %s, but the certificate %q is valid from %s to %s: set the clock",
		now.UTC().Format(time.DateTime), cert.Subject.CommonName,
		cert.NotBefore.Format(time.DateOnly), cert.NotAfter.Format(time.DateOnly))
}
