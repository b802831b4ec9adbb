package oldhost

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const (
	askLimit  = 30 * time.Second
	maxHeader = 1 << 20 // bytes
)

// Answer is what a visitor without a login gets at a domain.
type Answer struct {
	Status    int    // 0 if it is unknown
	Challenge string // the scheme of a login, such as "basic"
	Target    string // the host and path of a redirect; its query often has random values
}

func (a Answer) String() string {
	switch {
	case a.Challenge != "":
		return fmt.Sprintf("%d with a %s login", a.Status, a.Challenge)
	case a.Target != "":
		return fmt.Sprintf("%d to %s", a.Status, a.Target)
	}
	return fmt.Sprint(a.Status)
}

// MayBeGuard reports whether the answer may keep the visitor out, or lead to a login.
func (a Answer) MayBeGuard() bool {
	return a.Status == http.StatusUnauthorized || a.Status == http.StatusForbidden || a.Target != ""
}

// Ask requests a domain over a connection, which it closes. The scheme is that of the visitor.
func Ask(ctx context.Context, conn net.Conn, scheme, domain string) (Answer, error) {
	defer conn.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+domain, nil)
	if err != nil {
		return Answer{}, err
	}
	request.Header.Set("Accept", "text/html,*/*")
	request.Header.Set("X-Forwarded-Proto", scheme)
	request.Header.Set("X-Forwarded-Host", request.Host)
	_ = conn.SetDeadline(time.Now().Add(askLimit)) // It fails only for a closed connection, as the write then does.
	if err := request.Write(conn); err != nil {
		return Answer{}, err
	}
	reader := bufio.NewReader(io.LimitReader(conn, maxHeader))
	response, err := http.ReadResponse(reader, request)
	for err == nil && response.StatusCode < http.StatusOK {
		response, err = http.ReadResponse(reader, request)
	}
	if err != nil {
		return Answer{}, err
	}
	answer := Answer{Status: response.StatusCode}
	answer.Challenge, _, _ = strings.Cut(strings.ToLower(response.Header.Get("WWW-Authenticate")), " ")
	if to, err := response.Location(); err == nil {
		path, _, _ := strings.Cut(to.EscapedPath(), ";") // Java's servers append the ID of a session.
		answer.Target = to.Hostname() + path
	}
	return answer, nil
}

// Tunnel connects to an address from the old host, until ctx ends.
type Tunnel func(ctx context.Context, addr string) (net.Conn, error)

// AskProxy requests a domain from the old host's own proxy. It also returns the scheme with which that serves it.
func (t Tunnel) AskProxy(ctx context.Context, domain string) (answer Answer, scheme string) {
	secure := t.ask(ctx, "https", "127.0.0.1:443", domain)
	// Proxies give these answers for a domain that they serve only with the other scheme.
	isServed := func(a Answer) bool {
		return a.Status != 0 && a.Status != http.StatusNotFound && a.Status < http.StatusInternalServerError
	}
	if isServed(secure) {
		return secure, "https"
	}
	plain := t.ask(ctx, "http", "127.0.0.1:80", domain)
	leadsToHTTPS := strings.TrimSuffix(plain.Target, "/") == domain
	if plain.Status == 0 || leadsToHTTPS || (secure.Status != 0 && !isServed(plain)) {
		return secure, "https"
	}
	return plain, "http"
}

func (t Tunnel) ask(ctx context.Context, scheme, addr, domain string) Answer {
	conn, err := t(ctx, addr)
	if err != nil {
		return Answer{}
	}
	if scheme == "https" {
		// The host is known through ssh, and the request has no secret. Behind a CDN, certificates are often private.
		host, _, _ := strings.Cut(domain, "/")
		conn = tls.Client(conn, &tls.Config{ServerName: host, InsecureSkipVerify: true})
	}
	answer, _ := Ask(ctx, conn, scheme, domain) // A tunnel does not tell why it has ended.
	return answer
}

// Compare returns an error if visitors would not get here what they got there, and otherwise a remark. HasAllow says
// that the service admits only some networks, which need not include the old host.
func (d Domain) Compare(there, here Answer, hasAllow bool) (remark string, err error) {
	switch {
	case there == here:
		return fmt.Sprintf("it answers %s there and here", here), nil
	case here.Status >= http.StatusInternalServerError:
		return "", fmt.Errorf("the trial answers %s", here)
	case there.Status == 0:
		return fmt.Sprintf("it answers %s here; the old answer is unknown, because ssh reaches no proxy "+
			"at port 443 or 80 of the old host's loopback address", here), nil
	case there.Status == http.StatusForbidden && hasAllow:
		return fmt.Sprintf("it answers %s here; the old answer is unknown, because the proxy keeps its own host out", here), nil
	case d.GuardChanged && (there.MayBeGuard() || here.Challenge != ""):
		return fmt.Sprintf("it answers %s there and %s here, where you have changed its guard", there, here), nil
	}
	return "", fmt.Errorf("it answers %s there, but %s here", there, here)
}
