package pki

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/netip"
)

// ForAddress returns a server certificate for clients that can only verify the IP address that they have dialed.
// It has the key and the lifetime of the node's certificate, but does not identify a node. It changes only when
// the node's certificate does, not with a restart, so that exceptions in browsers last.
//
// With asName, the address is also a DNS name, because pgBackRest 2.45 reads only those.
func (i *Identity) ForAddress(ca *CA, ip netip.Addr, asName bool) (*tls.Certificate, error) {
	own := i.Certificate().Leaf
	template := &x509.Certificate{
		SerialNumber: Serial(own.Raw, ip.AsSlice()),
		Subject:      pkix.Name{CommonName: own.Subject.CommonName},
		NotBefore:    own.NotBefore,
		NotAfter:     own.NotAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		// By default there is no DNS name, because Debian's Patroni may lack the module that reads names.
		IPAddresses: []net.IP{ip.AsSlice()},
	}
	if asName {
		template.DNSNames = []string{ip.String()}
		template.SerialNumber = Serial(own.Raw, []byte(ip.String()))
	}
	// Without a source of randomness, the signature is deterministic (RFC 6979).
	der, err := x509.CreateCertificate(nil, template, ca.cert, i.key.Public(), ca.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate for %s: %w", ip, err)
	}
	cert := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: i.key}
	if cert.Leaf, err = x509.ParseCertificate(der); err != nil {
		return nil, fmt.Errorf("read the certificate for %s: %w", ip, err)
	}
	for _, link := range ca.Chain {
		issuer, err := x509.ParseCertificate(link)
		if err != nil {
			return nil, fmt.Errorf("read CA certificate: %w", err)
		}
		// Self-signed certificates are left out. OpenSSL follows only one path, and would end at
		// a self-signed CA before it reaches the older CA that a client trusts.
		if issuer.CheckSignatureFrom(issuer) != nil {
			cert.Certificate = append(cert.Certificate, link)
		}
	}
	return cert, nil
}
