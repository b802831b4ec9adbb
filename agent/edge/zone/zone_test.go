package zone

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

// fixture is the zone apps.test of three servers, at n1.
type fixture struct {
	*Zone
	store     *state.Store
	freshness Freshness
}

func server(n int) *clusterpb.Node {
	addr := fmt.Sprint("192.0.2.", n)
	return &clusterpb.Node{Id: fmt.Sprint("id", n), Name: fmt.Sprint("n", n), UrlAddr: addr + ":443", DnsAddr: addr + ":53", PublicAddrs: []string{addr}}
}

func newFixture() *fixture {
	f := &fixture{store: state.New()}
	f.Zone = New(Config{Store: f.store, Self: server(1), Freshness: func() Freshness { return f.freshness }, Logger: hclog.NewNullLogger()})
	web := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	third := server(3)
	third.PublicAddrs = append(third.PublicAddrs, "2001:db8::3")
	put(f, server(1), server(2), third)
	put(f, &hostnamepb.Settings{Domain: new("apps.test"), Caa: new("issue ca.test; validationmethods=dns-01\niodef mailto:ops@example.com")})
	put(f, &hostnamepb.Hostname{Name: "web", App: web}, &hostnamepb.Hostname{Name: "shop.test", App: web})
	put(f, &deploymentpb.Deployment{Id: "d1", App: web, Sequence: 1, Entrypoint: true, Status: deploymentpb.Status_STATUS_DESTROYED},
		&deploymentpb.Deployment{Id: "d2", App: web, Sequence: 2, Entrypoint: true})
	put(f, challenge("a"), challenge("b"))
	return f
}

func challenge(answer string) *hostnamepb.Challenge {
	return &hostnamepb.Challenge{Token: answer, Answer: answer, Type: hostnamepb.ChallengeType_CHALLENGE_TYPE_DNS, Name: "_acme-challenge.apps.test"}
}

func put[R state.Row](f *fixture, rows ...R) {
	_, index := f.store.Index()
	entry := f.store.Begin()
	w := entry.Command()
	for _, row := range rows {
		state.Put(w, row)
	}
	entry.Commit(index+1, time.Unix(1, 0))
}

// serve runs the zone on loopback until the test ends, and returns its address.
func (f *fixture) serve(t *testing.T) string {
	port, err := Listen(t.Context(), "127.0.0.1:0")
	must.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx, port) }()
	t.Cleanup(func() {
		cancel()
		must.NoError(t, <-ended)
	})
	return port.Addr().String()
}

// query makes one of a name and a type, such as "web.apps.test A".
func query(text string) *dns.Msg {
	name, kind, _ := strings.Cut(text, " ")
	return new(dns.Msg).SetQuestion(name+".", dns.StringToType[kind])
}

// brief returns the code of a reply, and TTL and data of its answers in a fixed order.
func brief(reply *dns.Msg) string {
	var parts []string
	for _, r := range reply.Answer {
		parts = append(parts, fmt.Sprint(r.Header().Ttl, " ", strings.TrimPrefix(r.String(), r.Header().String())))
	}
	slices.Sort(parts)
	for _, r := range reply.Ns {
		parts = append(parts, fmt.Sprint("denied for ", min(r.Header().Ttl, r.(*dns.SOA).Minttl)))
	}
	return strings.Join(append([]string{dns.RcodeToString[reply.Rcode]}, parts...), ", ")
}

func (f *fixture) want(t *testing.T, text, want string) {
	t.Helper()
	if got := brief(f.answer(query(text))); got != want {
		t.Errorf("%s: %s, want %s", text, got, want)
	}
}

const (
	allThree = "NOERROR, 5 192.0.2.1, 5 192.0.2.2, 5 192.0.2.3"
	noData   = "NOERROR, denied for 5"
	noName   = "NXDOMAIN, denied for 5"
)

func TestAnswers(t *testing.T) {
	addr := newFixture().serve(t)
	for text, want := range map[string]string{
		"web.apps.test A":               allThree,
		"WeB.aPPs.TEST A":               allThree,
		"web--v2.apps.test A":           allThree,
		"apps.test A":                   allThree,
		"web.apps.test AAAA":            "NOERROR, 5 2001:db8::3",
		"web.apps.test HTTPS":           noData,
		"web.apps.test CAA":             noData,
		"web.apps.test ANY":             `NOERROR, 5 "RFC8482" ""`,
		"web--v1.apps.test A":           noName,
		"web--v3.apps.test A":           noName,
		"api.apps.test A":               noName,
		"x.web.apps.test A":             noName,
		"*.apps.test A":                 noName,
		"apps.test NS":                  "NOERROR, 300 n1.ns.apps.test., 300 n2.ns.apps.test., 300 n3.ns.apps.test.",
		"apps.test SOA":                 "NOERROR, 300 n1.ns.apps.test. hostmaster.apps.test. 5 3600 600 1209600 5",
		"apps.test CAA":                 `NOERROR, 300 0 iodef "mailto:ops@example.com", 300 0 issue "ca.test; validationmethods=dns-01"`,
		"ns.apps.test A":                noData,
		"n2.ns.apps.test A":             "NOERROR, 300 192.0.2.2",
		"n4.ns.apps.test A":             noName,
		"_acme-challenge.apps.test TXT": `NOERROR, 1 "a", 1 "b"`,
		"_acme-challenge.apps.test A":   noData,
		"shop.test A":                   "REFUSED",
		"xapps.test A":                  "REFUSED",
		`web\.apps.test A`:              "REFUSED",
		"test NS":                       "REFUSED",
		"apps.test AXFR":                "REFUSED",
	} {
		for _, network := range []string{"udp", "tcp"} {
			reply, _, err := (&dns.Client{Net: network, Timeout: time.Minute}).Exchange(query(text), addr)
			must.NoError(t, err)
			if got := brief(reply); got != want || reply.RecursionAvailable || reply.Authoritative == (want == "REFUSED") {
				t.Errorf("%s over %s: want %s, got\n%s", text, network, want, reply)
			}
		}
	}
}

func TestNamesLeadToServersThatLive(t *testing.T) {
	f := newFixture()
	one, two, three := server(1), server(2), server(3)
	two.DrainedAt, three.UrlDownAt = timestamppb.Now(), timestamppb.Now()
	put(f, two, three)
	f.want(t, "web.apps.test A", "NOERROR, 5 192.0.2.1")
	f.want(t, "n3.ns.apps.test A", "NOERROR, 300 192.0.2.3")
	one.UrlDownAt = timestamppb.Now()
	put(f, one)
	f.want(t, "web.apps.test A", allThree) // any is better than none

	two = server(2)
	two.UrlAddr = ""
	put(f, two, server(3))
	f.want(t, "web.apps.test A", "NOERROR, 5 192.0.2.3")
}

func TestWithoutAMajorityAServerAddsItselfAndDeniesNoName(t *testing.T) {
	f := newFixture()
	one, three := server(1), server(3)
	one.UrlDownAt, three.UrlDownAt = timestamppb.Now(), timestamppb.Now()
	put(f, one, three)
	f.freshness = Stale
	f.want(t, "web.apps.test A", "NOERROR, 5 192.0.2.1, 5 192.0.2.2")
	f.want(t, "web.apps.test AAAA", noData)
	f.want(t, "new.apps.test A", "SERVFAIL")
	f.freshness = Starting
	f.want(t, "web.apps.test A", "SERVFAIL")
}

func TestWithoutADomainNothingIsAnswered(t *testing.T) {
	f := newFixture()
	put(f, &hostnamepb.Settings{})
	f.want(t, "web.localhost A", "REFUSED")
	put(f, &hostnamepb.Settings{Domain: new("apps.test"), Off: new(true)})
	f.want(t, "apps.test SOA", "REFUSED")
}

func TestEachAddressComesFirstSometimes(t *testing.T) {
	f, first := newFixture(), map[string]bool{}
	for range 200 {
		first[f.answer(query("web.apps.test A")).Answer[0].String()] = true
	}
	if len(first) != 3 {
		t.Errorf("first were %v", first)
	}
}

func TestNamesOfServersBecomeHosts(t *testing.T) {
	nodes := []*clusterpb.Node{server(1), server(2), server(3), server(4), server(5)}
	nodes[0].Name, nodes[1].Name, nodes[2].Name, nodes[3].Name, nodes[4].DnsAddr = "Web.1", "web_1", "日本", strings.Repeat("a", 99), ""
	want := "[{web-1.ns.x.test [192.0.2.1 192.0.2.2]} {id3.ns.x.test [192.0.2.3]} {" + strings.Repeat("a", 60) + ".ns.x.test [192.0.2.4]}]"
	if got := fmt.Sprint(NameServers(nodes, "x.test")); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func udp(addr string) net.Addr {
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(addr), 53))
}

func TestLargeAnswersNeedTCP(t *testing.T) {
	f := newFixture()
	for i := range 12 {
		put(f, challenge(fmt.Sprintf("%043d", i)))
	}
	q := query("_acme-challenge.apps.test TXT").SetEdns0(4096, false)
	if reply := f.reply(q, udp("192.0.2.9"), time.Now()); !reply.Truncated || reply.Len() > q.Len() {
		t.Errorf("over UDP: %s", reply)
	}
	if reply := f.reply(q, &net.TCPAddr{}, time.Now()); reply.Truncated || len(reply.Answer) != 14 {
		t.Errorf("over TCP: %s", reply)
	}
}

func TestANetworkThatAsksTooOftenIsSentToTCP(t *testing.T) {
	for _, network := range []string{"192.0.2.%d", "::ffff:192.0.2.%d", "2001:db8:0:%x::1"} {
		f, now, q := newFixture(), time.Now(), query("apps.test NS")
		answered := func(at time.Time) (n int) {
			for i := range 256 {
				if reply := f.reply(q, udp(fmt.Sprintf(network, i)), at); !reply.Truncated {
					n++
				} else if reply.Len() > q.Len() {
					t.Fatalf("%d bytes answer %d", reply.Len(), q.Len())
				}
			}
			return n
		}
		if first, later := answered(now), answered(now.Add(time.Second)); first != answerBurst || later != answersPerSecond {
			t.Errorf("%s: %d answers at once, and %d a second later", network, first, later)
		}
		// One of two other networks may share the bucket.
		if f.reply(q, udp("198.51.100.1"), now).Truncated && f.reply(q, udp("203.0.113.1"), now).Truncated || f.reply(q, &net.TCPAddr{}, now).Truncated {
			t.Errorf("%s: others get no answer", network)
		}
	}
}

func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	addr := newFixture().serve(t)
	for range maxConns + 10 {
		conn, err := net.Dial("tcp", addr)
		must.NoError(t, err)
		defer conn.Close()
	}
	reply, _, err := (&dns.Client{Net: "tcp", Timeout: time.Minute}).Exchange(query("web.apps.test A"), addr)
	if err != nil || brief(reply) != allThree {
		t.Errorf("%v, %v", reply, err)
	}
}

func FuzzReply(f *testing.F) {
	newer := query("apps.test SOA").SetEdns0(512, true)
	newer.IsEdns0().SetVersion(1)
	for _, q := range []*dns.Msg{query("apps.test NS"), query("web--v2.apps.test A").SetEdns0(4096, true), newer, {}} {
		packed, err := q.Pack()
		must.NoError(f, err)
		f.Add(packed)
	}
	z := newFixture()
	f.Fuzz(func(t *testing.T, packed []byte) {
		q := new(dns.Msg)
		if q.Unpack(packed) != nil {
			return
		}
		z.limiter = newLimiter()
		sent, err := z.reply(q, udp("192.0.2.9"), time.Now()).Pack()
		must.NoError(t, err)
		reply := new(dns.Msg)
		if err := reply.Unpack(sent); err != nil || len(sent) > maxAnswer || reply.Id != q.Id || !reply.Response {
			t.Errorf("%d bytes, %v: %s", len(sent), err, reply)
		}
	})
}
