package edge

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"waypoint/api/hostnamepb"
)

// challengePath is where an ACME server looks for the answer to its challenge (RFC 8555).
const challengePath = "/.well-known/acme-challenge/"

// answerChallenge answers an ACME server that asks whether the host leads to this cluster, also
// after a proxy has redirected it to HTTPS. It returns false if the challenge is not the cluster's,
// because the app may be ordering a certificate of its own.
func (e *Edge) answerChallenge(w http.ResponseWriter, r *http.Request) bool {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok {
		return false
	}
	challenge := e.cfg.Store.Read().Challenge(token)
	if challenge == nil || challenge.GetType() != hostnamepb.ChallengeType_CHALLENGE_TYPE_HTTP {
		return false
	}
	w.Header().Set("Content-Type", "text/plain")
	_, _ = w.Write([]byte(challenge.GetAnswer())) // If the write fails, the ACME server asks again.
	return true
}

// challengeTLS returns the configuration for a handshake that belongs to a challenge, and nil for
// all other handshakes.
func (e *Edge) challengeTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	tx := e.cfg.Store.Read()
	host := hostOf(hello.ServerName)
	if slices.Equal(hello.SupportedProtos, []string{acmez.ACMETLS1Protocol}) {
		answers := tx.ChallengeAnswers(hostnamepb.ChallengeType_CHALLENGE_TYPE_TLS_ALPN, host)
		if len(answers) == 0 {
			return nil, fmt.Errorf("there is no challenge for host %q", host)
		}
		proof, err := acmez.TLSALPN01ChallengeCert(acme.Challenge{
			Identifier:       acme.Identifier{Type: "dns", Value: host},
			KeyAuthorization: answers[0],
		})
		if err != nil {
			return nil, err
		}
		// net/http closes the connection after the handshake, as RFC 8737 wants it.
		return &tls.Config{Certificates: []tls.Certificate{*proof}, NextProtos: []string{acmez.ACMETLS1Protocol}}, nil
	}
	challenged := host != "" && len(tx.ChallengeAnswers(hostnamepb.ChallengeType_CHALLENGE_TYPE_HTTP, host)) > 0
	if !challenged || tx.CertificateFor(host) != nil {
		return nil, nil
	}
	// An ACME server that a proxy has redirected to HTTPS needs some certificate for the handshake, although
	// the host has none yet. The server does not check the certificate.
	temporary, err := selfSigned(host, e.cfg.Now())
	if err != nil {
		return nil, err
	}
	return &tls.Config{Certificates: []tls.Certificate{temporary}}, nil
}

func selfSigned(host string, now time.Time) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		DNSNames:  []string{host},
		NotBefore: now.Add(-time.Hour),
		NotAfter:  now.Add(time.Hour),
	}
	template.Subject.CommonName = "ACME challenge"
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
