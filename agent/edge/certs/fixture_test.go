package certs_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/edge"
	"waypoint/agent/edge/certs"
	"waypoint/agent/edge/zone"
	"waypoint/agent/edge/zone/provider"
	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/dnsprovider"
	"waypoint/test/must"
)

const limit = time.Minute

var web = &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}

// world is a node with its URL service and zone, and the ACME server Pebble. Only Pebble knows the
// ports of the hosts, so the node cannot reach itself, as behind NAT.
type world struct {
	*rpctest.Fixture
	t      *testing.T
	edge   *net.TCPAddr
	issued *db.MemoryStore // by Pebble
	acme   *httptest.Server
	// startACME starts another Pebble, with an authority of its own, which then is the one in issued and acme.
	startACME func()

	cloudflare *dnsprovider.Cloudflare // it has the zone hosted.test
	queries    sync.Map                // how often each of its TXT records was asked for

	account atomic.Pointer[ecdsa.PrivateKey]
	ahead   atomic.Int64 // of the node's clock, as a time.Duration
	asked   atomic.Int32 // for renewal information: twice for a new certificate, since acmez asks too
	types   sync.Map     // of the last challenge for a name
}

func newWorld(t *testing.T, needsBinding bool) *world {
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	w := &world{Fixture: rpctest.New(t), t: t, cloudflare: dnsprovider.NewCloudflare(t, "hosted.test")}
	w.newAccount()
	w.OnApply(func(cmd *commandpb.Command) error {
		if c := cmd.GetChallengeSet().GetChallenge(); c.GetAnswer() != "" {
			w.types.Store(c.GetName(), c.GetType())
		}
		return nil
	})
	w.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	w.serveURLs()
	resolver := w.resolver(w.serveZone())

	w.startACME = func() { w.servePebble(resolver, needsBinding) }
	w.startACME()

	task := certs.New(certs.Config{
		Provider: provider.New(provider.Settings{
			Provider: provider.Cloudflare, Token: dnsprovider.Token, CloudflareURL: w.cloudflare.URL,
			Names: "hosted.test,*.hosted.test,*.apps.hosted.test,reachable.test",
		}, w.Store, w.Logger),
		Store: w.Store, Sealer: w.Keyring, Account: func() (crypto.Signer, error) { return w.account.Load(), nil },
		ACME: w.acme.Client(), Logger: hclog.NewNullLogger(), Pause: time.Millisecond,
		Now: func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) },
		Resolver: &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", resolver)
		}},
	})
	w.run(func(ctx context.Context) error { return task.Run(ctx, w.Leader()) })
	return w
}

func (w *world) servePebble(resolver string, needsBinding bool) {
	logger := log.New(io.Discard, "", 0)
	w.issued = db.NewMemoryStore()
	authority := ca.New(logger, w.issued, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 90 * 24 * 3600}})
	frontend := wfe.New(logger, w.issued, va.New(logger, w.port80(), w.edge.Port, true, resolver, w.issued), authority, nil, true, needsBinding, 0, 0)
	handler := frontend.Handler()
	w.acme = httptest.NewTLSServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(out, r)
		if strings.Contains(r.URL.Path, "renewalInfo") {
			w.asked.Add(1)
		}
	}))
	w.t.Cleanup(w.acme.Close)
}

// run runs a component until the test ends.
func (w *world) run(component func(context.Context) error) {
	ended := make(chan error, 1)
	go func() { ended <- component(w.t.Context()) }()
	w.t.Cleanup(func() { <-ended })
}

func (w *world) listen() net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(w.t, err)
	return listener
}

func (w *world) newAccount() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.NoError(w.t, err)
	w.account.Store(key)
}

func (w *world) serveURLs() {
	listener := w.listen()
	w.edge = listener.Addr().(*net.TCPAddr)
	urls := edge.New(edge.Config{Store: w.Store, Open: w.Keyring.Open, Now: time.Now, Logger: w.Logger})
	w.run(func(ctx context.Context) error { return urls.Run(ctx, listener) })
	w.t.Cleanup(func() { urls.Close() })
}

func (w *world) serveZone() (addr string) {
	port, err := zone.Listen(w.t.Context(), "127.0.0.1:0")
	must.NoError(w.t, err)
	server := zone.New(zone.Config{Store: w.Store, Self: w.Store.Read().Node(w.NodeID), Logger: w.Logger})
	w.run(func(ctx context.Context) error { return server.Run(ctx, port) })
	return port.Addr().String()
}

// announceZone says that the node answers DNS.
func (w *world) announceZone() {
	node := proto.CloneOf(w.Store.Read().Node(w.NodeID))
	node.DnsAddr, node.UrlAddr, node.PublicAddrs = "127.0.0.1:53", w.edge.String(), []string{"127.0.0.1"}
	w.Lead(&commandpb.Command_NodeUpsert{NodeUpsert: &commandpb.NodeUpsert{Node: node}})
}

// port80 is a proxy. Host plain.test leads to the node, redirect.test to its HTTPS, and others nowhere.
func (w *world) port80() int {
	routes := http.NewServeMux()
	routes.Handle("plain.test/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.edge.String()}))
	routes.HandleFunc("redirect.test/", func(out http.ResponseWriter, r *http.Request) {
		http.Redirect(out, r, "https://redirect.test:"+strconv.Itoa(w.edge.Port)+r.URL.Path, http.StatusMovedPermanently)
	})
	server := httptest.NewServer(routes)
	w.t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// resolver delegates apps.test to the zone, and so the challenges of alias.test. It does not know
// unknown.test, and finds all other hosts on loopback.
func (w *world) resolver(zone string) (addr string) {
	server := &dns.Server{Listener: w.listen(), Handler: dns.HandlerFunc(func(out dns.ResponseWriter, query *dns.Msg) {
		answer, q := new(dns.Msg).SetReply(query), query.Question[0]
		answer.RecursionAvailable = true
		if q.Name == "_acme-challenge.alias.test." {
			alias := &dns.CNAME{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET}, Target: "_acme-challenge.apps.test."}
			answer.Answer, q.Name = []dns.RR{alias}, alias.Target
		}
		switch {
		case dns.IsSubDomain("hosted.test.", q.Name):
			answer.Answer = w.published(q)
		case dns.IsSubDomain("apps.test.", q.Name):
			found, _, err := (&dns.Client{Net: "tcp", Timeout: limit}).Exchange(new(dns.Msg).SetQuestion(q.Name, q.Qtype), zone)
			if err != nil {
				return // the asker notices
			}
			answer.Rcode, answer.Answer = found.Rcode, append(answer.Answer, found.Answer...)
		case q.Name == "unknown.test." || strings.HasPrefix(q.Name, "_"):
			answer.Rcode = dns.RcodeNameError
		case q.Qtype == dns.TypeA:
			answer.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1)}}
		}
		_ = out.WriteMsg(answer) // the asker notices
	})}
	w.run(func(context.Context) error { return server.ActivateAndServe() })
	w.t.Cleanup(func() { server.Listener.Close() })
	return server.Listener.Addr().String()
}

// set changes the settings, and sets the ACME server.
func (w *world) set(settings *hostnamepb.Settings) {
	settings.AcmeDirectory = new(w.acme.URL + wfe.DirectoryPath)
	w.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: settings}})
}

func (w *world) add(hosts ...string) {
	for _, host := range hosts {
		w.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: host, App: web}}})
	}
}

// after returns the row of a certificate once an order has ended, and it is no longer the old one.
func (w *world) after(old *hostnamepb.Certificate, name string) (row *hostnamepb.Certificate) {
	w.t.Helper()
	wait.For(w.t, limit, "the order for "+name, func() bool { row = w.Store.Read().Certificate(name); return row != old })
	return row
}

// served returns the certificate that a visitor of a host gets, after an order that must succeed.
func (w *world) served(row *hostnamepb.Certificate, host string) *x509.Certificate {
	w.t.Helper()
	if row.GetError() != "" {
		w.t.Fatalf("the order for %s has failed: %s", row.GetName(), row.GetError())
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(row.GetChain())
	conn, err := tls.Dial("tcp", w.edge.String(), &tls.Config{ServerName: host, RootCAs: roots})
	must.NoError(w.t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0]
}
