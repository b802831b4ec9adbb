package lock

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"slices"

	"waypoint/fsm/state"
)

// encryptThenMAC is the number of an extension of TLS (RFC 7366).
const encryptThenMAC = 22

// NeedsIPCertificate reports whether a client of the HTTPS port may be a member of a database, and must be
// shown the cluster's certificate for the node's IP address instead of the usual one.
//
// Members dial that address, so they name no server. If the usual certificate is not for the address, no client
// that verifies it loses anything. Otherwise it is the operator's, and only clients that look like Python's
// urllib3 get the other one: unlike curl it offers only HTTP/1.1, and unlike browsers and Go, encrypt-then-MAC.
func NeedsIPCertificate(tx *state.Tx, hello *tls.ClientHelloInfo, usual *x509.Certificate, ip netip.Addr) bool {
	if hello.ServerName != "" || !tx.LockInUse() {
		return false
	}
	return usual.VerifyHostname(ip.String()) != nil ||
		slices.Contains(hello.Extensions, encryptThenMAC) && slices.Equal(hello.SupportedProtos, []string{"http/1.1"})
}
