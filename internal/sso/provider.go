package sso

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"waypoint/api/ssopb"
	"waypoint/internal/outbound"
)

// maxAnswer is the size of the largest answer of a provider, in bytes.
const maxAnswer = 1 << 20

// Error is a failure of or at the provider.
type Error struct {
	Summary string // for anybody: what failed, and what to do
	Detail  string // for operators: what the provider has answered, without the client secret
}

// Error returns the summary.
func (e *Error) Error() string { return e.Summary }

// Provider is an identity provider with the configuration that it has just published. Nothing is cached, so changes
// of its keys take effect at once.
type Provider struct {
	settings *ssopb.Settings
	client   *http.Client
	remote   *oidc.Provider
	scopes   []string
}

// Discover asks the issuer for its configuration. Errors are of type *Error.
func Discover(ctx context.Context, s *ssopb.Settings) (*Provider, error) {
	p := &Provider{settings: s, client: newClient(s)}
	var offered struct {
		Scopes []string `json:"scopes_supported"`
	}
	var err error
	if p.remote, err = oidc.NewProvider(oidc.ClientContext(ctx, p.client), s.GetIssuer()); err == nil {
		err = p.remote.Claims(&offered)
	}
	if err != nil {
		return nil, p.unavailable(err)
	}
	for _, endpoint := range []string{p.remote.Endpoint().AuthURL, p.remote.Endpoint().TokenURL} {
		if err := checkEndpoint(s, endpoint); err != nil {
			return nil, p.unavailable(err)
		}
	}
	p.scopes = s.GetScopes()
	if len(p.scopes) == 0 {
		p.scopes = []string{oidc.ScopeEmail, oidc.ScopeProfile}
		// Dex and Okta send groups only on request; the others refuse a scope that they do not know.
		if groups, _ := needs(s); groups && slices.Contains(offered.Scopes, "groups") {
			p.scopes = append(p.scopes, "groups")
		}
	}
	if !slices.Contains(p.scopes, oidc.ScopeOpenID) {
		p.scopes = append([]string{oidc.ScopeOpenID}, p.scopes...)
	}
	return p, nil
}

func (p *Provider) config(t *ssopb.Ticket) *oauth2.Config {
	endpoint := p.remote.Endpoint()
	if p.settings.GetClientSecret() == "" {
		endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &oauth2.Config{
		ClientID:     p.settings.GetClientId(),
		ClientSecret: p.settings.GetClientSecret(),
		Endpoint:     endpoint,
		RedirectURL:  t.GetRedirectUri(),
		Scopes:       p.scopes,
	}
}

// LoginURL returns the page at which a person logs in.
func (p *Provider) LoginURL(t *ssopb.Ticket) string {
	return p.config(t).AuthCodeURL(t.GetState(), oidc.Nonce(t.GetNonce()), oauth2.S256ChallengeOption(t.GetVerifier()))
}

// Identify uses up the authorization code of a login, and returns who has logged in. Errors are of type *Error.
func (p *Provider) Identify(ctx context.Context, t *ssopb.Ticket, code string, now func() time.Time) (Person, error) {
	ctx = oidc.ClientContext(ctx, p.client)
	tokens, err := p.config(t).Exchange(ctx, code, oauth2.VerifierOption(t.GetVerifier()))
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refusal.ErrorCode != "" {
		return Person{}, p.failure(err,
			"has refused the login (%s): log in again, or ask an admin to check the client ID and secret",
			printable(refusal.ErrorCode, 64))
	}
	if err != nil {
		return Person{}, p.unavailable(err)
	}
	found, err := p.verify(ctx, tokens, t.GetNonce(), now)
	if err != nil {
		return Person{}, p.failure(err,
			"has sent an ID token that is not valid: log in again, or ask an admin to look at the server's log")
	}
	if found.lacks(p.settings) && p.remote.UserInfoEndpoint() != "" { // Okta has groups only there
		if err := p.addUserInfo(ctx, tokens, found); err != nil {
			return Person{}, p.unavailable(err)
		}
	}
	return found.person(p.settings), nil
}

// verify returns the claims of the ID token if the provider has made it for this client and this login.
func (p *Provider) verify(
	ctx context.Context, tokens *oauth2.Token, nonce string, now func() time.Time,
) (claims, error) {
	raw, _ := tokens.Extra("id_token").(string)
	id, err := p.remote.Verifier(&oidc.Config{ClientID: p.settings.GetClientId(), Now: now}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	var found claims
	if err := id.Claims(&found); err != nil {
		return nil, err
	}
	switch party := found.text("azp"); {
	case id.Nonce != nonce:
		return nil, errors.New("its nonce is that of another login")
	case id.Subject == "":
		return nil, errors.New("it has no subject")
	case party != "" && party != p.settings.GetClientId():
		return nil, fmt.Errorf("it was made for the client %q", party)
	}
	return found, nil
}

func (p *Provider) addUserInfo(ctx context.Context, tokens *oauth2.Token, found claims) error {
	info, err := p.remote.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return err
	}
	if info.Subject != found.text("sub") {
		return errors.New("its userinfo is about somebody else than its ID token")
	}
	var more claims
	if err := info.Claims(&more); err != nil {
		return err
	}
	found.add(more)
	return nil
}

func (p *Provider) unavailable(cause error) error {
	return p.failure(cause,
		"does not answer as it should, and the server's log says how: try again later, or log in with a token")
}

func (p *Provider) failure(cause error, format string, args ...any) error {
	detail := cause.Error()
	if secret := p.settings.GetClientSecret(); secret != "" { // some providers repeat a wrong secret in their answer
		detail = strings.NewReplacer(secret, "(secret)", url.QueryEscape(secret), "(secret)").Replace(detail)
	}
	return &Error{
		Summary: "the provider " + Name(p.settings) + " " + fmt.Sprintf(format, args...),
		Detail:  printable(detail, 500),
	}
}

func newClient(s *ssopb.Settings) *http.Client {
	config := &tls.Config{}
	if s.GetIssuerCa() != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(s.GetIssuerCa()))
	}
	transport := outbound.LinkLocal.Transport(config)
	transport.DisableKeepAlives = true
	return outbound.Client(guard{s, transport}, CallTimeout)
}

// guard refuses endpoints without TLS, and bounds answers, which package oidc reads whole.
type guard struct {
	settings *ssopb.Settings
	next     http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (g guard) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkEndpoint(g.settings, r.URL.String()); err != nil {
		return nil, err
	}
	answer, err := g.next.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	}
	return answer, err
}

// checkEndpoint requires HTTPS. It allows plain HTTP on loopback only if the issuer itself uses plain HTTP.
func checkEndpoint(s *ssopb.Settings, endpoint string) error {
	u, err := url.Parse(endpoint)
	if err != nil || !secure(u) || u.Scheme != "https" && !strings.HasPrefix(s.GetIssuer(), "http:") {
		return fmt.Errorf("its endpoint %q is not a URL with https", endpoint)
	}
	return nil
}
