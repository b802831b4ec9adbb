// Package sso is the relying party of OpenID Connect: it asks a provider who has logged in, and decides by the
// operator's rules what that person may do. It must not know the cluster, calls or browsers.
package sso

import (
	"cmp"
	"crypto/x509"
	"net/netip"
	"net/url"
	"strings"
	"time"
	"unicode"

	"waypoint/api/ssopb"
	"waypoint/errs"
)

const (
	// CallbackPath is where providers send browsers back to, at the web UI and on loopback.
	CallbackPath = "/login/callback"
	// CodePath is the page of the web UI that gives a login code.
	CodePath = "/login/code"
	// LoopbackPort is where the command line waits for the browser. It is fixed because most providers compare the
	// port.
	LoopbackPort = 9707
	// LoginTimeout is how long a person has to log in at the provider.
	LoginTimeout = 10 * time.Minute
	// CallTimeout bounds all that one call asks of the provider.
	CallTimeout = 10 * time.Second

	defaultLifetime = 12 * time.Hour
	maxLifetime     = 30 * 24 * time.Hour
)

// Name returns what people call the provider.
func Name(s *ssopb.Settings) string {
	if issuer, err := url.Parse(s.GetIssuer()); err == nil && s.GetName() == "" {
		return issuer.Hostname()
	}
	return s.GetName()
}

// Lifetime returns for how long people get tokens.
func Lifetime(s *ssopb.Settings) time.Duration {
	return cmp.Or(s.GetLifetime().AsDuration(), defaultLifetime)
}

// GroupsClaim returns the name of the claim that lists a person's groups.
func GroupsClaim(s *ssopb.Settings) string { return cmp.Or(s.GetGroupsClaim(), "groups") }

// Check returns an error of kind Invalid if the settings cannot work.
func Check(s *ssopb.Settings) error {
	if issuer, ok := plainURL(s.GetIssuer()); !ok || !secure(issuer) {
		return errs.New(errs.Invalid,
			"the issuer %q is not a URL like https://id.example.com; http is for loopback only",
			s.GetIssuer())
	}
	if ui, ok := plainURL(s.GetUrl()); s.GetUrl() != "" && (!ok || ui.Scheme != "https" || ui.Path != "") {
		return errs.New(errs.Invalid,
			"the web UI's URL %q is not like https://waypoint.example.com:9702, without a path",
			s.GetUrl())
	}
	if s.GetClientId() == "" {
		return errs.New(errs.Invalid,
			"the client ID is missing: the provider shows it when you register Waypoint there")
	}
	if s.GetIssuerCa() != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.GetIssuerCa())) {
		return errs.New(errs.Invalid, "the issuer's certificate authority has no certificate in PEM")
	}
	if strings.Contains(s.GetIssuerCa(), "PRIVATE KEY") {
		return errs.New(errs.Invalid, "the issuer's certificate authority has a private key: give only certificates")
	}
	if lifetime := Lifetime(s); lifetime < time.Minute || lifetime > maxLifetime {
		return errs.New(errs.Invalid, "the lifetime %s is out of range: give 1 minute to 30 days", lifetime)
	}
	texts := s.GetName() + s.GetClientId() + s.GetGroupsClaim() + strings.Join(s.GetScopes(), "")
	if strings.ContainsFunc(texts, unicode.IsControl) {
		return errs.New(errs.Invalid, "the name, client ID, claim or a scope holds a control character: remove it")
	}
	if len(s.GetRules()) == 0 {
		return errs.New(errs.Invalid, "nobody could log in: add a rule, such as -allow=group:platform=admin")
	}
	for _, rule := range s.GetRules() {
		if err := checkRule(rule); err != nil {
			return err
		}
	}
	return nil
}

// plainURL parses a URL that has a host and nothing but a path after it.
func plainURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.Hostname() != "" && u.User == nil && !strings.ContainsAny(text, "?# ")
}

// secure reports whether nobody on the network can read or change what is sent to a URL.
func secure(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost")
}
