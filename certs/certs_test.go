package certs_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/certs"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/state"
	"waypoint/test/must"
)

const limit = 30 * time.Second

// site is port 80 of the hosts: it answers challenges as a node does.
func site(t *testing.T, store *state.Store) (port int, client *http.Client) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.URL.Path, "/.well-known/acme-challenge/")
		if c := store.Read().Challenge(token); c != nil && strings.HasPrefix(r.Host, "shop.") {
			_, _ = io.WriteString(w, c.GetAnswer())
			return
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(server.Close)
	addr := server.Listener.Addr().(*net.TCPAddr)
	return addr.Port, &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr.String())
	}}}
}

// pebble is an ACME server for tests. It finds every host on this port of loopback.
func pebble(t *testing.T, port int) *httptest.Server {
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	logger, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	authority := ca.New(logger, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 3600}})
	server := httptest.NewUnstartedServer(nil)
	frontend := wfe.New(logger, store, va.New(logger, port, 0, true, resolver(t), store), authority, nil, true, false, 0, 0)
	server.Config.Handler = frontend.Handler()
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// resolver is a DNS server that finds every host on loopback.
func resolver(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	server := &dns.Server{Listener: listener, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		answer := new(dns.Msg).SetReply(question)
		if q := question.Question[0]; q.Qtype == dns.TypeA {
			answer.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = w.WriteMsg(answer) // the client tries again
	})}
	ended := make(chan error, 1)
	go func() { ended <- server.ActivateAndServe() }()
	t.Cleanup(func() { listener.Close(); <-ended })
	return listener.Addr().String()
}

func TestHostsGetCertificates(t *testing.T) {
	f := rpctest.New(t)
	port, client := site(t, f.Store)
	server := pebble(t, port)
	account, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(t, err)
	task := certs.New(certs.Config{
		Store: f.Store, Sealer: f.Keyring, Account: func() (crypto.Signer, error) { return account, nil },
		Site: client, ACME: server.Client(), Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- task.Run(ctx, f.Leader()) }()
	t.Cleanup(func() { cancel(); <-ended })

	web := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	for _, name := range []string{"shop.test", "elsewhere.test"} {
		f.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: name, App: web}}})
	}
	f.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: &hostnamepb.Settings{
		AcmeDirectory: new(server.URL + wfe.DirectoryPath), AcmeEmail: new("ops@shop.test"),
	}}})
	row := func(name string) *hostnamepb.Certificate { return f.Store.Read().Certificate(name) }
	wait.For(t, limit, "the orders to end", func() bool { return row("shop.test") != nil && row("elsewhere.test") != nil })
	got := row("shop.test")
	if got.GetError() != "" || !got.GetOrdered() {
		t.Fatalf("the order has failed: %s", got.GetError())
	}
	key, err := f.Keyring.Open(got.GetSealedKey(), state.CertificateAAD("shop.test"))
	must.NoError(t, err)
	pair, err := tls.X509KeyPair(got.GetChain(), key)
	must.NoError(t, err)
	if err := pair.Leaf.VerifyHostname("shop.test"); err != nil {
		t.Error(err)
	}
	if got := row("elsewhere.test"); !strings.Contains(got.GetError(), "does not lead to this cluster") || got.GetRetryAt().AsTime().Before(time.Now()) {
		t.Errorf("of a host that leads elsewhere it says %v", got)
	}
	if left := f.Store.Read().CertificateFor("elsewhere.test"); left != nil {
		t.Errorf("the failed order is used: %v", left)
	}
}
