package pki

import (
	"crypto/x509"
	"net/netip"
	"testing"

	"waypoint/test/must"
)

func TestACertificateForAnAddressIsStableAndIdentifiesNoNode(t *testing.T) {
	ca := authority(t)
	id := identity(t, ca, "n1")
	for _, ip := range []string{"10.0.0.1", "fd00::1"} {
		cert, err := id.ForAddress(ca, netip.MustParseAddr(ip), false)
		must.NoError(t, err)
		_, err = cert.Leaf.Verify(x509.VerifyOptions{Roots: poolOf([]*x509.Certificate{ca.cert}), DNSName: ip})
		must.NoError(t, err)
		if _, ok := id.peer([]*x509.Certificate{cert.Leaf}, nil); ok {
			t.Error("it is accepted as that of a node")
		}
		again, err := id.ForAddress(ca, netip.MustParseAddr(ip), false)
		if err != nil || !again.Leaf.Equal(cert.Leaf) {
			t.Errorf("the next one differs: %v", err)
		}
	}
}
