package hostname

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
	"waypoint/rpc/names"
)

// readPair reads a chain and its key as users have them in files. It returns the key's PEM block
// alone. Its errors are of kind Invalid, and say which of the usual mistakes was made.
func readPair(chainFile, keyFile []byte) (pair tls.Certificate, key []byte, err error) {
	chain := pemBlocks(chainFile)
	keys := pemBlocks(keyFile)
	if !slices.ContainsFunc(chain, isCertificate) {
		return pair, nil, errs.New(errs.Invalid,
			"the certificate file has no certificate in PEM: %s", describeWrongFile(chainFile, chain))
	}
	at := slices.IndexFunc(keys, isKey)
	switch {
	case at < 0:
		return pair, nil, errs.New(errs.Invalid,
			"the key file has no private key in PEM: %s", describeWrongFile(keyFile, keys))
	case keys[at].Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(keys[at].Headers["Proc-Type"], "ENCRYPTED"):
		return pair, nil, errs.New(errs.Invalid,
			`the key is encrypted: remove its passphrase with "openssl pkey -in KEY -out plain.pem"; `+
				`the cluster encrypts it itself`)
	case keys[at].Type == "OPENSSH PRIVATE KEY":
		return pair, nil, errs.New(errs.Invalid,
			"the key is one for SSH: give the key that the certificate was requested with")
	}
	key = pem.EncodeToMemory(keys[at])
	pair, err = tls.X509KeyPair(onlyCertificates(chainFile), key)
	if err != nil {
		certificates := slices.DeleteFunc(chain, func(b *pem.Block) bool { return !isCertificate(b) })
		return pair, nil, explainMismatch(certificates, key, err)
	}
	return pair, key, nil
}

// pemBlocks returns the blocks in a file. It also finds a block that follows a byte order mark, and the blocks of
// files that were joined without a newline.
func pemBlocks(file []byte) (blocks []*pem.Block) {
	file = bytes.ReplaceAll(file, []byte("-----BEGIN "), []byte("\n-----BEGIN "))
	for {
		var block *pem.Block
		block, file = pem.Decode(file)
		if block == nil {
			return blocks
		}
		blocks = append(blocks, block)
	}
}

func isCertificate(b *pem.Block) bool { return b.Type == "CERTIFICATE" }

func isKey(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") }

// onlyCertificates returns only the certificates of a file. Some users keep the key in the same file.
func onlyCertificates(file []byte) (chain []byte) {
	for _, block := range pemBlocks(file) {
		if isCertificate(block) {
			chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
		}
	}
	return chain
}

// describeWrongFile says what a file has in place of what is needed, and what to do.
func describeWrongFile(file []byte, blocks []*pem.Block) string {
	const asn1Sequence = 0x30 // the first byte of DER and PKCS #12 files
	switch {
	case len(bytes.TrimSpace(file)) == 0:
		return "it is empty"
	case len(blocks) > 0:
		return describeWrongBlock(blocks[0])
	case bytes.Contains(file, []byte("-----BEGIN ")):
		return "it is cut off or damaged; copy it again, with its line breaks"
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}):
		return "it is in UTF-16; save it as UTF-8"
	case file[0] == asn1Sequence:
		return `it is binary; convert DER with "openssl x509" or "openssl pkey", ` +
			`and a .pfx or .p12 file with "openssl pkcs12 -nodes"`
	default:
		return `it needs a line that begins with "-----BEGIN"`
	}
}

// describeWrongBlock is describeWrongFile for a PEM file, given its first block.
func describeWrongBlock(first *pem.Block) string {
	switch {
	case isKey(first):
		return "it has a private key; are the two files swapped?"
	case isCertificate(first):
		return "it has a certificate; give the key that the certificate was requested with"
	case strings.HasSuffix(first.Type, "CERTIFICATE REQUEST"):
		return "it has a signing request; the certificate is what the authority sends back for it"
	case first.Type == "PKCS7":
		return `it is in PKCS #7; convert it with "openssl pkcs7 -print_certs"`
	default:
		return fmt.Sprintf("it has a block of type %q", names.Short(first.Type))
	}
}

// explainMismatch explains why the first certificate cannot be used with the key.
func explainMismatch(chain []*pem.Block, key []byte, err error) error {
	for i, block := range chain {
		if pair, err := tls.X509KeyPair(pem.EncodeToMemory(block), key); err == nil {
			if isAuthority(pair.Leaf) {
				return errs.New(errs.Invalid,
					"the key is that of the authority %s: give the key that the certificate was requested with",
					subject(pair.Leaf))
			}
			return errs.New(errs.Invalid,
				"the certificates are in the wrong order: "+
					"the key belongs to number %d, %s; put that one first, and each issuer after what it has signed",
				i+1, subject(pair.Leaf))
		}
	}
	reason := strings.TrimPrefix(err.Error(), "tls: ")
	if first, err := x509.ParseCertificate(chain[0].Bytes); err == nil && isAuthority(first) {
		return errs.New(errs.Invalid,
			"the certificate file begins with the authority %s, and has no certificate for this key: "+
				"give the file with your own certificate first (fullchain.pem, not chain.pem)",
			subject(first))
	}
	return errs.New(errs.Invalid,
		"cannot use this certificate and key: %s; give the key that the certificate was requested with", reason)
}

func isAuthority(c *x509.Certificate) bool { return c.IsCA && len(c.DNSNames) == 0 }

// subject names a certificate in messages.
func subject(c *x509.Certificate) string {
	if len(c.DNSNames) > 0 {
		return fmt.Sprintf("%q", names.Short(c.DNSNames[0]))
	}
	return fmt.Sprintf("%q", names.Short(cmp.Or(c.Subject.CommonName, c.Subject.String())))
}

// chainWarnings says why clients may refuse a chain. These are not errors, because clients can have
// authorities of their own, and may be lenient. If roots is nil, the system's roots are used.
func chainWarnings(pair tls.Certificate, roots *x509.CertPool, now time.Time) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	leaf := pair.Leaf
	if now.Before(leaf.NotBefore) {
		warn("the certificate is not valid before %s", leaf.NotBefore.UTC().Format(time.RFC3339))
	}
	usage := leaf.ExtKeyUsage
	forServers := slices.Contains(usage, x509.ExtKeyUsageServerAuth) || slices.Contains(usage, x509.ExtKeyUsageAny)
	if len(usage) > 0 && !forServers {
		warn("the certificate is not for servers: its extended key usage lacks serverAuth")
	}
	var rest []*x509.Certificate
	for i, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err != nil {
			warn("certificate number %d of the file is damaged: %v", i+2, err)
		} else if !c.Equal(leaf) {
			rest = append(rest, c)
		}
	}
	// Follow the issuers from the leaf for as long as the file has them.
	last := leaf
	ordered := true
	for !signs(last, last) {
		at := slices.IndexFunc(rest, func(c *x509.Certificate) bool { return signs(c, last) })
		if at < 0 {
			break
		}
		last = rest[at]
		ordered = ordered && at == 0
		rest = slices.Delete(rest, at, at+1)
		if now.After(last.NotAfter) {
			warn("the issuer %s has expired on %s: get the current chain from the authority",
				subject(last), last.NotAfter.Format(time.DateOnly))
		}
	}
	if !ordered {
		warn("the intermediate certificates are in the wrong order, which some clients refuse: " +
			"put each issuer right after what it has signed")
	}
	switch {
	case last == leaf && signs(leaf, leaf):
		warn("the certificate is self-signed: browsers refuse it until they are told to trust it")
	case !signs(last, last) && !issuedByRoot(last, roots):
		warn("an intermediate certificate is missing, unless clients trust %q as a root: it has signed %s; "+
			"give the file with the whole chain (fullchain.pem, not cert.pem)",
			names.Short(cmp.Or(last.Issuer.CommonName, last.Issuer.String())), subject(last))
	}
	return warnings
}

// signs reports whether c names issuer as its issuer. It does not check the signature, since Go
// refuses old algorithms that roots still have.
func signs(issuer, c *x509.Certificate) bool {
	if !bytes.Equal(issuer.RawSubject, c.RawIssuer) {
		return false
	}
	haveKeyIDs := len(c.AuthorityKeyId) > 0 && len(issuer.SubjectKeyId) > 0
	return !haveKeyIDs || bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
}

// issuedByRoot reports whether a chain that ends with c is complete, whatever else is wrong with it.
func issuedByRoot(c *x509.Certificate, roots *x509.CertPool) bool {
	_, err := c.Verify(x509.VerifyOptions{
		Roots:       roots,
		CurrentTime: c.NotBefore,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err == nil
}
