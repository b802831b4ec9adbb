package edge

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// proxyHeader returns version 2 of the PROXY header, as HAProxy sends it with send-proxy-v2-ssl.
func proxyHeader(t *testing.T, port int, ssl uint8) string {
	t.Helper()
	header := proxyproto.HeaderProxyFromAddrs(2, &net.TCPAddr{IP: net.IPv4(203, 0, 113, 9), Port: 1}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	field, err := tlvparse.PP2SSL{Client: ssl, TLV: []proxyproto.TLV{{Type: proxyproto.PP2_SUBTYPE_SSL_VERSION, Value: []byte("TLSv1.3")}}}.Marshal()
	must.NoError(t, err)
	must.NoError(t, header.SetTLVs([]proxyproto.TLV{field}))
	text, err := header.Format()
	must.NoError(t, err)
	return string(text)
}

// TestVisitorsWithTLSAtAProxyAreNotRedirected uses the port that sends all others on to HTTPS.
func TestVisitorsWithTLSAtAProxyAreNotRedirected(t *testing.T) {
	redirecting := func(proxies string) *cluster {
		c := newCluster(t, func(cfg *Config) { cfg.Proxies = []netip.Prefix{netip.MustParsePrefix(proxies)} })
		c.deploy("d1", nil)
		c.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Forwarded-Proto") == "http" {
				w.WriteHeader(http.StatusUpgradeRequired)
			}
		})
		c.release("d1")
		c.certificate(time.Hour, "*.localhost")
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must.NoError(t, err)
		ended := make(chan error, 1)
		go func() { ended <- c.edge.RunRedirect(t.Context(), listener) }()
		t.Cleanup(func() {
			c.edge.Shutdown(context.Background())
			must.NoError(t, <-ended)
		})
		c.addr = listener.Addr().String()
		return c
	}
	trusting, suspicious := redirecting("127.0.0.0/8"), redirecting("192.0.2.0/24")
	for name, tt := range map[string]struct {
		c             *cluster
		before, proto string
		want          int
	}{
		"a stranger":             {suspicious, "", "https", 308},
		"a proxy":                {trusting, "", "https", 200},
		"two proxies":            {trusting, "", "HTTPS, http", 200},
		"a proxy without TLS":    {trusting, "", "http", 308},
		"PROXY to port 443":      {trusting, "PROXY TCP4 203.0.113.9 127.0.0.1 1 443\r\n", "http", 200},
		"PROXY to port 80":       {trusting, "PROXY TCP4 203.0.113.9 127.0.0.1 1 80\r\n", "https", 308},
		"PROXY that names TLS":   {trusting, proxyHeader(t, 8443, tlvparse.PP2_BITFIELD_CLIENT_SSL), "http", 200},
		"PROXY that names plain": {trusting, proxyHeader(t, 443, 0), "https", 308},
	} {
		codes := tt.c.raw(tt.before + "GET / HTTP/1.1\r\nHost: web.localhost\r\nX-Forwarded-Proto: " + tt.proto + "\r\nConnection: close\r\n\r\n")
		if len(codes) != 1 || codes[0] != tt.want {
			t.Errorf("%s: status %v, want %d", name, codes, tt.want)
		}
	}
}

func TestClientsThatNameNoHostGetACertificate(t *testing.T) {
	c := serving(t, says("here"))
	fetch := func() string {
		conn, err := tls.Dial("tcp", c.addr, &tls.Config{InsecureSkipVerify: true}) // as nginx does
		if err != nil {
			return "refused"
		}
		defer conn.Close()
		must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
		fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n")
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must.NoError(t, err)
		defer answer.Body.Close()
		return fmt.Sprint(conn.ConnectionState().PeerCertificates[0].DNSNames, answer.StatusCode)
	}
	for _, tt := range []struct {
		add      string
		lifetime time.Duration
		want     string
	}{
		{"", 0, "refused"},
		{"a.test", time.Hour, "[a.test] 200"},
		{"*.b.test", 2 * time.Hour, "[*.b.test] 200"},
		{"*.localhost", time.Hour, "[*.localhost] 200"},
	} {
		if tt.add != "" {
			c.certificate(tt.lifetime, tt.add)
		}
		if got := fetch(); got != tt.want {
			t.Errorf("with %q: %s, want %s", tt.add, got, tt.want)
		}
	}
}

// pipeListener accepts one connection that is in memory.
type pipeListener struct {
	conn   chan net.Conn
	closed context.Context
	close  context.CancelFunc
}

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { l.close(); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conn:
		return conn, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

// TestIdleConnectionsOutlastThoseOfLoadBalancers waits for the 620 s that Google asks of backends.
func TestIdleConnectionsOutlastThoseOfLoadBalancers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := simulate(t, simulatedApp{idle: time.Second})
		conn, accepted := net.Pipe()
		defer conn.Close()
		listener := pipeListener{conn: make(chan net.Conn, 1)}
		listener.closed, listener.close = context.WithCancel(t.Context())
		listener.conn <- accepted
		go func() { _ = c.edge.Run(t.Context(), listener) }()
		in := bufio.NewReader(conn)
		for _, pause := range []time.Duration{0, 620 * time.Second} {
			<-time.After(pause)
			fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n")
			answer, err := http.ReadResponse(in, nil)
			must.NoError(t, err)
			answer.Body.Close()
		}
		must.NoError(t, conn.SetDeadline(time.Now().Add(time.Hour)))
		if _, err := in.ReadByte(); err != io.EOF {
			t.Errorf("after an hour: %v, want the connection to have ended", err)
		}
	})
}
