package edge

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// certificate adds a certificate for the names and returns it.
func (c *cluster) certificate(lifetime time.Duration, names ...string) *x509.Certificate {
	c.t.Helper()
	return c.addCertificate(testcert.SelfSigned(c.t, lifetime, names...))
}

func (c *cluster) addCertificate(pair tls.Certificate) *x509.Certificate {
	c.t.Helper()
	names := pair.Leaf.DNSNames
	chain, key := testcert.PEM(c.t, pair)
	c.Do(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: &hostnamepb.Certificate{
		Name: names[0], Names: names, NotAfter: timestamppb.New(pair.Leaf.NotAfter), Chain: chain, SealedKey: key,
	}}})
	return pair.Leaf
}

// secureClient returns a client that trusts the certificate.
func (c *cluster) secureClient(trusted *x509.Certificate) *http.Client {
	client := c.client()
	transport := client.Transport.(*http.Transport)
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	transport.TLSClientConfig.RootCAs.AddCert(trusted)
	transport.ForceAttemptHTTP2 = true
	return client
}

func TestOnePortSpeaksHTTPAndTLS(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Forwarded-Proto")) })
	if got := c.edge.URL("web.localhost"); got != "http://web.localhost:9704/" {
		t.Errorf("without a certificate the URL is %s", got)
	}
	first := c.certificate(time.Hour, "*.localhost")
	fetch := func(client *http.Client, url string) (string, *tls.ConnectionState) {
		t.Helper()
		answer, err := client.Get(url)
		if err != nil {
			return err.Error(), nil
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		must.NoError(t, err)
		return answer.Proto + " " + string(body), answer.TLS
	}
	if got, _ := fetch(c.secureClient(first), "https://web.localhost/"); got != "HTTP/2.0 https" {
		t.Error(got)
	}
	if got, _ := fetch(c.client(), "http://web.localhost/"); got != "HTTP/1.1 http" {
		t.Error(got)
	}
	if got, _ := fetch(c.secureClient(first), "https://web.example.com/"); !strings.Contains(got, "tls:") {
		t.Errorf("without a certificate for it the host answers %s", got)
	}
	if got := c.edge.URL("web.localhost"); got != "https://web.localhost:9704/" {
		t.Errorf("with a certificate the URL is %s", got)
	}
	second := c.certificate(2*time.Hour, "*.localhost")
	if _, state := fetch(c.secureClient(second), "https://web.localhost/"); state == nil || !state.PeerCertificates[0].Equal(second) {
		t.Error("new connections do not get the new certificate")
	}
}

func TestThePlainPortRedirectsToTLS(t *testing.T) {
	c := serving(t, says("here"))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- c.edge.RunRedirect(t.Context(), listener) }()
	t.Cleanup(func() {
		c.edge.Shutdown(context.Background())
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	c.addr = listener.Addr().String()
	if _, body := c.get("http://web.localhost/"); body != "here" {
		t.Errorf("without a certificate it answers %q", body)
	}
	c.certificate(time.Hour, "*.localhost")
	c.Do(&commandpb.Command_ChallengeSet{ChallengeSet: &commandpb.ChallengeSet{Challenge: &hostnamepb.Challenge{Token: "question", Answer: "42"}}})
	if _, body := c.get("http://web.localhost" + challengePath + "question"); body != "42" {
		t.Errorf("the challenge is answered with %q", body)
	}
	client := c.client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	answer, err := client.Get("http://web.localhost/a%2Fb?c=d")
	must.NoError(t, err)
	answer.Body.Close()
	if got := answer.Header.Get("Location"); answer.StatusCode != http.StatusPermanentRedirect || got != "https://web.localhost:9704/a%2Fb?c=d" {
		t.Errorf("%d %s", answer.StatusCode, got)
	}
	c.setPublic("https://:443")
	answer, err = client.Get("http://web.localhost/")
	must.NoError(t, err)
	answer.Body.Close()
	if got := answer.Header.Get("Location"); got != "https://web.localhost/" {
		t.Errorf("behind a load balancer: %d %s", answer.StatusCode, got)
	}
	if code, _ := c.get("http://unknown.test/"); code != http.StatusNotFound {
		t.Errorf("an unknown host gets status %d", code)
	}
}

func TestPrivateURLsNeedATicket(t *testing.T) {
	var passed atomic.Int64
	c := newCluster(t, func(cfg *Config) { cfg.Now = func() time.Time { return time.Now().Add(time.Duration(passed.Load())) } })
	c.deploy("d1", &deploymentpb.Service{Private: true})
	c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.RequestURI(), r.Header["Cookie"]) })
	c.release("d1")
	if code, _ := c.get("http://web.localhost/"); code != http.StatusOK {
		t.Errorf("the app's own URL answers with %d", code)
	}
	const url = "http://web--v1.localhost"
	fetch := func(path string, cookies ...*http.Cookie) *http.Response {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, nil)
		must.NoError(t, err)
		for _, cookie := range cookies {
			request.AddCookie(cookie)
		}
		client := c.client()
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		answer, err := client.Do(request)
		must.NoError(t, err)
		t.Cleanup(func() { answer.Body.Close() })
		return answer
	}
	ticket := func(host string) string {
		t.Helper()
		link, err := c.edge.Ticket(host, c.user(&authpb.Token{}))
		must.NoError(t, err)
		_, query, _ := strings.Cut(link, "?")
		return query
	}
	for name, path := range map[string]string{"nothing": "/", "a forged ticket": "/?" + ticketName + "=wp1_x.y", "a ticket for another host": "/?" + ticket("web--v2.localhost")} {
		if answer := fetch(path); answer.StatusCode != http.StatusForbidden {
			t.Errorf("with %s it answers with %d", name, answer.StatusCode)
		}
	}
	answer := fetch("//evil.example/?a=1&" + ticket("web--v1.localhost"))
	if got := answer.Header.Get("Location"); answer.StatusCode != http.StatusSeeOther || got != "/evil.example/?a=1" || len(answer.Cookies()) != 1 {
		t.Fatalf("with a ticket it answers with %d %q %v", answer.StatusCode, got, answer.Cookies())
	}
	access := answer.Cookies()[0]
	opened := fetch("/x", &http.Cookie{Name: "mine", Value: "1"}, access, &http.Cookie{Name: "other", Value: "2"})
	if body, _ := io.ReadAll(opened.Body); string(body) != "/x[mine=1; other=2]" {
		t.Errorf("with the cookie it answers with %d %s", opened.StatusCode, body)
	}
	c.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "d1"}})
	c.Do(&commandpb.Command_ProjectDestroy{ProjectDestroy: &commandpb.ProjectDestroy{Name: web.GetProject()}})
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: web.GetProject(), Apps: []string{web.GetApp()}}})
	c.deploy("d2", &deploymentpb.Service{Private: true})
	if answer := fetch("/", access); answer.StatusCode != http.StatusForbidden {
		t.Errorf("with the cookie of a destroyed project it answers with %d", answer.StatusCode)
	}
	access = fetch("/?" + ticket("web--v1.localhost")).Cookies()[0]
	late := ticket("web--v1.localhost")
	passed.Store(int64(ticketLifetime + time.Second))
	if answer := fetch("/?" + late); answer.StatusCode != http.StatusForbidden {
		t.Errorf("with a late ticket it answers with %d", answer.StatusCode)
	}
	passed.Store(int64(cookieLifetime + time.Second))
	if answer := fetch("/", access); answer.StatusCode != http.StatusForbidden {
		t.Errorf("with a late cookie it answers with %d", answer.StatusCode)
	}
}

// raw sends bytes on one connection and returns the status of each answer, until the edge
// closes the connection.
func (c *cluster) raw(text string) (codes []int) {
	c.t.Helper()
	conn, err := net.Dial("tcp", c.addr)
	must.NoError(c.t, err)
	defer conn.Close()
	must.NoError(c.t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
	if _, err := io.WriteString(conn, text); err != nil {
		c.t.Fatal(err)
	}
	for in := bufio.NewReader(conn); ; {
		answer, err := http.ReadResponse(in, nil)
		if err != nil {
			return codes
		}
		codes = append(codes, answer.StatusCode)
		if _, err := io.Copy(io.Discard, answer.Body); err != nil {
			return codes
		}
	}
}

func TestOnlyTrustedProxiesSpeakForClients(t *testing.T) {
	seen := make(chan http.Header, 1)
	handler := func(_ http.ResponseWriter, r *http.Request) { seen <- r.Header }
	const header = "GET / HTTP/1.1\r\nHost: web.localhost\r\nX-Forwarded-For: 203.0.113.7\r\nX-Forwarded-Proto: https\r\nConnection: close\r\n\r\n"
	stranger := serving(t, handler)
	if codes := stranger.raw("PROXY TCP4 203.0.113.9 127.0.0.1 1 2\r\n" + header); fmt.Sprint(codes) != "[400]" {
		t.Errorf("a stranger's PROXY header is answered with %v", codes)
	}
	trusting := newCluster(t, func(cfg *Config) { cfg.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} })
	trusting.deploy("d1", nil)
	trusting.start("i1", "d1", handler)
	trusting.release("d1")
	for _, tt := range []struct {
		c             *cluster
		text          string
		client, proto string
	}{
		{stranger, header, "127.0.0.1", "http"},
		{trusting, header, "203.0.113.7, 127.0.0.1", "https"},
		{trusting, "PROXY TCP4 203.0.113.9 127.0.0.1 1 2\r\n" + header, "203.0.113.9", "http"},
	} {
		tt.c.raw(tt.text)
		got := <-seen
		if client, proto := got.Get("X-Forwarded-For"), got.Get("X-Forwarded-Proto"); client != tt.client || proto != tt.proto {
			t.Errorf("%q: the app learned %s %s, want %s %s", tt.text, client, proto, tt.client, tt.proto)
		}
	}
}

// TestRequestsCannotBeSmuggled sends requests whose length can be understood in two ways.
// The app must get as many requests as the client gets good answers to.
func TestRequestsCannotBeSmuggled(t *testing.T) {
	paths := make(chan string, 100)
	c := serving(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		paths <- r.URL.Path
	})
	const inner = "GET /hidden HTTP/1.1\r\nHost: web.localhost\r\nConnection: close\r\n\r\n"
	for name, lengths := range map[string]string{
		"both lengths":       "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n",
		"two lengths":        "Content-Length: 0\r\nContent-Length: 5\r\n",
		"an odd encoding":    "Transfer-Encoding: xchunked\r\n",
		"two encodings":      "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
		"a space":            "Transfer-Encoding : chunked\r\n",
		"a signed length":    "Content-Length: +5\r\n",
		"a folded header":    "X: 1\r\n Transfer-Encoding: chunked\r\n",
		"a bare line feed":   "X: 1\nTransfer-Encoding: chunked\r\n",
		"a carriage return":  "X: 1\rTransfer-Encoding: chunked\r\n",
		"a hop-by-hop trick": "Connection: Content-Length\r\nContent-Length: 5\r\n",
	} {
		good := 0
		for _, code := range c.raw("POST /open HTTP/1.1\r\nHost: web.localhost\r\n" + lengths + "\r\n0\r\n\r\n" + inner) {
			if code == http.StatusOK {
				good++
			}
		}
		if len(paths) != good {
			t.Errorf("%s: %d good answers, and the app has got %d requests", name, good, len(paths))
		}
		for range len(paths) {
			<-paths
		}
	}
}

// The edge answers before it has read the body, which contains a request.
func TestUnreadBodiesAreNoRequests(t *testing.T) {
	paths := make(chan string, 100)
	c := serving(t, func(w http.ResponseWriter, r *http.Request) { paths <- r.URL.Path })
	const inner = "GET /hidden HTTP/1.1\r\nHost: web.localhost\r\nConnection: close\r\n\r\n"
	long := strings.Repeat("x", 300_000)
	for name, request := range map[string]string{
		"to an unknown host": "POST / HTTP/1.1\r\nHost: none.localhost\r\nContent-Length: 300000\r\n\r\n" + inner + long[len(inner):],
		"to an app":          "POST /open HTTP/1.1\r\nHost: web.localhost\r\nContent-Length: 300000\r\n\r\n" + inner + long[len(inner):],
		"a malformed chunk":  "POST /open HTTP/1.1\r\nHost: web.localhost\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n" + inner,
	} {
		if codes := c.raw(request); len(codes) > 1 {
			t.Errorf("%s: the answers are %v", name, codes)
		}
		for range len(paths) {
			if path := <-paths; path != "/open" {
				t.Errorf("%s: the app has got a request for %s", name, path)
			}
		}
	}
}

// The transport refuses such a trailer before it looks for a connection.
func TestRequestsThatCannotBeSentEnd(t *testing.T) {
	c := serving(t, says("here"))
	codes := c.raw("POST / HTTP/1.1\r\nHost: web.localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\nTrailer: a b\r\n\r\n0\r\n\r\n")
	if len(codes) != 1 || codes[0] < 400 {
		t.Errorf("the answers are %v", codes)
	}
}

func TestIdleConnectionsDoNotLockOthersOut(t *testing.T) {
	c := serving(t, says("here"))
	c.edge.clients.SetLimit(20)
	for i := range 200 {
		conn, err := net.Dial("tcp", c.addr)
		must.NoError(t, err)
		defer conn.Close()
		if i%2 == 0 { // half of them say something
			if _, err := io.WriteString(conn, "GET / HT"); err != nil {
				t.Fatal(err)
			}
		}
	}
	if code, body := c.get("http://web.localhost/"); body != "here" {
		t.Errorf("%d %s", code, body)
	}
	wait.For(t, limit, "the oldest connections to be closed", func() bool { return c.edge.clients.Len() <= 20 })
}
