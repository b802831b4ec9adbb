package state

import (
	"slices"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/internal/access"
)

func certificateTable() *table[*hostnamepb.Certificate] {
	return &table[*hostnamepb.Certificate]{
		name: "certificates",
		id:   func(k key, c *hostnamepb.Certificate) key { return k.str(c.GetName()) },
	}
}

func challengeTable() *table[*hostnamepb.Challenge] {
	return &table[*hostnamepb.Challenge]{
		name: "challenges",
		id:   func(k key, c *hostnamepb.Challenge) key { return k.str(c.GetToken()) },
	}
}

// CertificateAAD returns the associated data that a certificate's key is sealed with.
func CertificateAAD(name string) []byte { return []byte("certificate/" + name) }

// EABKeyAAD returns the associated data that the key of the External Account Binding is sealed with.
func EABKeyAAD() []byte { return []byte("acme/eab") }

// Certificate returns the certificate with that name.
func (tx *Tx) Certificate(name string) *hostnamepb.Certificate {
	return tx.tables.certificates.get(tx, key{}.str(name))
}

// Certificates lists all certificates by name.
func (tx *Tx) Certificates() []*hostnamepb.Certificate {
	return first(tx.tables.certificates.ascend(tx, primary, nil), 0, all)
}

// CertificateFor returns the certificate that a host is served with, or nil. Of the certificates that cover the host,
// it chooses the one that expires last, even if it has expired. A certificate from the current ACME server is preferred
// to certificates from other ACME servers, even if they expire later.
func (tx *Tx) CertificateFor(host string) *hostnamepb.Certificate {
	covering := first(tx.tables.certificates.ascend(tx, primary, nil), 0, func(c *hostnamepb.Certificate) bool {
		return len(c.GetChain()) > 0 && covers(c, host)
	})
	if len(covering) == 0 {
		return nil
	}
	directory := tx.tables.urlSettings.get(tx, key{}.str("settings")).GetAcmeDirectory()
	fromCurrentServer := func(c *hostnamepb.Certificate) bool { return c.GetAcmeDirectory() == directory }
	if directory != "" && slices.ContainsFunc(covering, fromCurrentServer) {
		covering = slices.DeleteFunc(covering, func(c *hostnamepb.Certificate) bool {
			return c.GetOrdered() && !fromCurrentServer(c)
		})
	}
	return slices.MaxFunc(covering, func(a, b *hostnamepb.Certificate) int {
		return a.GetNotAfter().AsTime().Compare(b.GetNotAfter().AsTime())
	})
}

// covers reports whether a certificate is valid for a host: a "*" stands for one label.
func covers(c *hostnamepb.Certificate, host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return slices.Contains(c.GetNames(), host) || slices.Contains(c.GetNames(), "*."+parent)
}

// Challenge returns the challenge with that token.
func (tx *Tx) Challenge(token string) *hostnamepb.Challenge {
	return tx.tables.challenges.get(tx, key{}.str(token))
}

// Challenges lists all challenges by token. There are few, because they all belong to one order.
func (tx *Tx) Challenges() []*hostnamepb.Challenge {
	return first(tx.tables.challenges.ascend(tx, primary, nil), 0, all)
}

// ChallengeName returns the name of the TXT records with which the owner of a domain answers
// DNS-01 challenges (RFC 8555, 8.4).
func ChallengeName(domain string) string { return "_acme-challenge." + domain }

// ChallengeAnswers returns the answers to all challenges with the given type and name. The name must be in lower case
// and have no final dot. For DNS, the answers are the texts of the name's TXT records. In the cluster's zone, only the
// ChallengeName of the cluster's domain ever has such records.
func (tx *Tx) ChallengeAnswers(kind hostnamepb.ChallengeType, name string) []string {
	var answers []string
	for c := range tx.tables.challenges.ascend(tx, primary, nil) {
		if c.GetType() == kind && c.GetName() == name {
			answers = append(answers, c.GetAnswer())
		}
	}
	return answers
}

// IsCertificateInUse reports whether visitors get a certificate at any host, or at the web UI.
func (tx *Tx) IsCertificateInUse(c *hostnamepb.Certificate) bool {
	tx = tx.For(access.Everything())
	return tx.servesHost(c, tx.UIHost()) || tx.ServesHostname(c)
}

// ServesHostname reports whether visitors get a certificate at one of the hostnames that tx shows.
func (tx *Tx) ServesHostname(c *hostnamepb.Certificate) bool {
	return slices.ContainsFunc(tx.Hostnames(nil), func(h *hostnamepb.Hostname) bool { return tx.servesHost(c, tx.HostOf(h)) })
}

func (tx *Tx) servesHost(c *hostnamepb.Certificate, host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	covers := slices.Contains(c.GetNames(), host) || slices.Contains(c.GetNames(), "*."+parent)
	return covers && tx.CertificateFor(host).GetName() == c.GetName()
}
