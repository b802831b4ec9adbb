package check

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/hostnamepb"
	"waypoint/test/must"
)

// world is a cluster of the servers 192.0.2.1 and .2. Dial leads its addresses to servers on loopback, and refuses others.
// Package test/internet has real name servers.
type world struct {
	Checker
	t      *testing.T
	routes map[string]string
}

const dnsHost = "192.0.2.53:53" // the resolver, and the server of example.com

func newWorld(t *testing.T, records string) *world {
	w := &world{t: t, routes: map[string]string{}}
	w.Checker = Checker{Settings: &hostnamepb.Settings{Domain: new("apps.example.com")}, Resolvers: []string{"192.0.2.54:53", dnsHost}, Roots: x509.NewCertPool()}
	w.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		if w.routes[addr] == "" {
			return nil, syscall.ECONNREFUSED
		}
		return (&net.Dialer{}).DialContext(ctx, "tcp", w.routes[addr])
	}
	for _, n := range []string{"1", "2"} {
		w.Nodes = append(w.Nodes, &clusterpb.Node{Id: "id" + n, Name: "n" + n, UrlAddr: "10.0.0." + n + ":9704", PublicAddrs: []string{"192.0.2." + n}})
		w.web("192.0.2."+n+":9704", "id"+n, false)
	}
	w.names(dnsHost, "@ NS ns\nns A 192.0.2.53\n"+records)
	return w
}

func (w *world) web(addr, says string, secure bool) *httptest.Server {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, says) }))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if secure {
		server.StartTLS() // for example.com
	} else {
		server.Start()
	}
	w.t.Cleanup(server.Close)
	w.routes[addr] = server.Listener.Addr().String()
	return server
}

// names serves records below example.com. It follows aliases, and adds all addresses as glue.
func (w *world) names(addr, text string) {
	var records []dns.RR
	parser := dns.NewZoneParser(strings.NewReader("$TTL 1\n"+text+"\n"), "example.com.", "")
	for r, ok := parser.Next(); ok; r, ok = parser.Next() {
		records = append(records, r)
	}
	must.NoError(w.t, parser.Err())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(w.t, err)
	w.t.Cleanup(func() { listener.Close() })
	w.routes[addr] = listener.Addr().String()
	go dns.ActivateAndServe(listener, nil, dns.HandlerFunc(func(to dns.ResponseWriter, query *dns.Msg) {
		reply, q := new(dns.Msg).SetReply(query), query.Question[0]
		for _, r := range records {
			if alias, ok := r.(*dns.CNAME); r.Header().Name == q.Name && ok {
				reply.Answer, q.Name = append(reply.Answer, r), alias.Target
			} else if r.Header().Name == q.Name && r.Header().Rrtype == q.Qtype {
				reply.Answer = append(reply.Answer, r)
			} else if r.Header().Rrtype == dns.TypeA {
				reply.Extra = append(reply.Extra, r)
			}
		}
		reply.Authoritative = true
		_ = to.WriteMsg(reply)
	}))
}

func (w *world) hostname(name, url string) {
	w.Hostnames = append(w.Hostnames, &hostnamepb.Hostname{Name: name, Url: url, App: &apppb.Ref{Project: "shop", App: "web"}})
}

// finds compares the report with lines, each of which may end early.
func (w *world) finds(problems int, want ...string) {
	w.t.Helper()
	r := w.Run(w.t.Context())
	var got []string
	for _, record := range r.Records {
		got = append(got, fmt.Sprint(record))
	}
	for _, port := range r.Ports {
		got = append(got, fmt.Sprint(port))
	}
	for _, host := range r.Hosts {
		got = append(got, fmt.Sprint(host))
	}
	same := len(got) == len(want) && r.Problems == problems
	for i := 0; same && i < len(got); i++ {
		same = strings.HasPrefix(got[i], "{"+want[i])
	}
	if !same {
		w.t.Errorf("%d problems:\n%s\nwant %d:\n%s", r.Problems, strings.Join(got, "\n"), problems, strings.Join(want, "\n"))
	}
}

func TestADelegationIsComparedWithTheServers(t *testing.T) {
	w := newWorld(t, "apps NS n1.ns.apps\nn1.ns.apps A 192.0.2.9\napps NS old\nshop CNAME web.apps\nweb.apps A 192.0.2.1")
	w.Nodes[0].DnsAddr, w.Nodes[1].DnsAddr = "10.0.0.1:53", "10.0.0.2:5353"
	w.names("192.0.2.1:53", "apps NS n1.ns.apps")
	w.hostname("shop.example.com", "http://shop.example.com:9704/")
	w.hostname("www.example.com", "http://www.example.com:9704/")
	w.hostname("example.com", "http://example.com:9704/")
	w.hostname("web", "http://web.apps.example.com:9704/")
	w.hostname("worker", "")
	w.finds(9,
		"apps.example.com NS n1.ns.apps.example.com. ok",
		"apps.example.com NS n2.ns.apps.example.com. missing",
		"apps.example.com NS old.example.com. wrong",
		"n1.ns.apps.example.com A 192.0.2.1 missing",
		"n1.ns.apps.example.com A 192.0.2.9 wrong",
		"n2.ns.apps.example.com A 192.0.2.2 missing",
		"n1 URLs 192.0.2.1:9704 ok", "n1 DNS/udp 192.0.2.1:53 ok", "n1 DNS/tcp 192.0.2.1:53 ok", "n2 URLs 192.0.2.2:9704 ok",
		"n2 DNS/udp 192.0.2.2:53 failed connection refused; the server listens on port 5353", "n2 DNS/tcp 192.0.2.2:53 failed",
		"http://shop.example.com:9704/ shop/web ok  }",
		"http://www.example.com:9704/ shop/web failed it has no address in DNS Give www.example.com one record: CNAME web.apps.example.com.",
		"http://example.com:9704/ shop/web failed it has no address in DNS example.com has no prefix",
		"http://web.apps.example.com:9704/ shop/web ok  }")
}

func TestWithoutTheZoneAllServersAreListed(t *testing.T) {
	w := newWorld(t, "waypoint.apps A 192.0.2.1\nshop A 192.0.2.9")
	w.web("192.0.2.9:80", "welcome", false)
	w.routes["192.0.2.2:9704"] = w.routes["192.0.2.1:9704"]
	w.hostname("shop.example.com", "http://shop.example.com/")
	w.finds(3, "*.apps.example.com A 192.0.2.1 ok", "*.apps.example.com A 192.0.2.2 missing",
		"n1 URLs 192.0.2.1:9704 ok", "n2 URLs 192.0.2.2:9704 failed server n1 answers",
		"http://shop.example.com/ shop/web failed 192.0.2.9:80: something else than this cluster answers Give shop.example.com A and AAAA")

	w.Resolvers, w.Hostnames, w.Nodes = w.Resolvers[:1], nil, w.Nodes[:1]
	w.finds(1, "*.apps.example.com A 192.0.2.1 unknown ask 192.0.2.54:53: connection refused", "n1 URLs 192.0.2.1:9704 ok")
}

func TestALoadBalancerMayHaveThePublicPort(t *testing.T) {
	w := newWorld(t, "waypoint.apps A 192.0.2.9\n@ A 192.0.2.9\nshop.test. A 192.0.2.9")
	w.Settings.Public = new("https://:443")
	w.Roots.AddCert(w.web("192.0.2.9:443", "id2", true).Certificate())
	w.hostname("example.com", "https://example.com/")
	w.hostname("shop.test", "https://shop.test/")
	w.finds(1, "*.apps.example.com A 192.0.2.9 ok it forwards", "n1 URLs 192.0.2.1:9704 ok", "n2 URLs 192.0.2.2:9704 ok",
		"https://example.com/ shop/web ok  }", "https://shop.test/ shop/web failed 192.0.2.9:443: tls: failed to verify certificate")
}

func TestOneServerNeedsOnlyAWildcard(t *testing.T) {
	single := func(records string) *world {
		w := newWorld(t, records)
		w.Nodes = w.Nodes[:1]
		w.Nodes[0].DnsAddr = "10.0.0.1:53"
		return w
	}
	single("").finds(1, "*.apps.example.com A 192.0.2.1 missing", "n1 URLs")
	single("apps NS ns\nwaypoint.apps A 192.0.2.1").finds(0, "*.apps.example.com A 192.0.2.1 ok", "n1 URLs")
	single("apps NS old.ns.apps").finds(5, "apps.example.com NS n1.ns.apps.example.com. missing",
		"apps.example.com NS old.ns.apps.example.com. wrong", "n1.ns.apps.example.com A", "n1 URLs", "n1 DNS", "n1 DNS")
}
