//go:build linux && faults

package internet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/protocol"
	"waypoint/test/faults/network"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const web = "web." + Domain

var bin string

func TestMain(m *testing.M) { os.Exit(harness.Main(&bin, m.Run)) }

// site is an Internet with the app "web".
type site struct {
	*Internet
	t *testing.T
}

func start(t *testing.T, changes ...func(*Internet)) site {
	n, err := Start(t.Context(), bin, t.TempDir(), changes...)
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, n.Close()) })
	must.NoError(t, os.WriteFile(filepath.Join(n.dir, "index.html"), []byte("hello"), 0o600))
	must.NoError(t, harness.DeployWeb(t.Context(), n.Cluster, 1, "sh", "-c", `exec busybox httpd -f -p "127.0.0.1:$PORT" -h "$0"`, n.dir))
	t.Cleanup(func() {
		_, err := n.Cluster.Run(context.WithoutCancel(t.Context()), "destroy", "-auto-approve")
		must.NoError(t, err)
	})
	return site{n, t}
}

func (s site) waypoint(args ...string) string {
	s.t.Helper()
	out, err := s.Cluster.Run(s.t.Context(), args...)
	must.NoError(s.t, err)
	return out
}

func (s site) run(program string, args ...string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), program, args...)
	must.NoError(s.t, err)
	return out
}

// leadsTo waits until a name server says that the app is at these servers.
func (s site) leadsTo(nameServer *network.Host, servers ...int) {
	s.t.Helper()
	var want []string
	for _, i := range servers {
		want = append(want, s.Servers[i].Addr())
	}
	must.NoError(s.t, harness.Until(s.t.Context(), time.Minute, func() error {
		out, err := s.Run(s.t.Context(), "dig", "+short", "@"+nameServer.Addr(), web)
		if got := slices.Sorted(strings.FieldsSeq(out)); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("%s answers %q (%v), want %q", nameServer.Name, got, err, want)
		}
		return nil
	}))
}

// check runs "operator url check", whose lines must include the wanted ones, apart from the width of columns.
func (s site) check(code int, want ...string) {
	s.t.Helper()
	out, err := s.Cluster.Run(s.t.Context(), "operator", "url", "check")
	var failed *harness.CommandError
	if errors.As(err, &failed) != (code != 0) || code != 0 && failed.Code != code {
		s.t.Errorf("want exit code %d, got %v:\n%s", code, err, out)
	}
	s.t.Log(out)
	for _, line := range want {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), line) {
			s.t.Errorf("%q is missing", line)
		}
	}
}

func TestNamesFollowTheMachines(t *testing.T) {
	s := start(t)
	must.NoError(t, s.Publish(t.Context(), s.Delegation(), nil))
	if page := s.run("curl", "-sSf", strings.TrimSpace(s.waypoint("open"))); page != "hello" {
		t.Errorf("the page is %q", page)
	}

	t.Log("The leader loses power.")
	s.waypoint("operator", "raft", "transfer-leader", "n1")
	on := s.SwitchOff(0)
	s.leadsTo(s.resolver, 1, 2)

	t.Log("Without a majority, the last server goes on with what it knew.")
	s.leadsTo(s.Servers[2], 1, 2)
	undo := s.Cut(1)
	must.NoError(t, harness.Until(t.Context(), time.Minute, func() error {
		if out := s.run("dig", "@"+s.Servers[2].Addr(), "new."+Domain); !strings.Contains(out, "SERVFAIL") {
			return errors.New(out)
		}
		return nil
	}))
	s.leadsTo(s.Servers[2], 1, 2)
	undo()
	must.NoError(t, on(t.Context()))
	s.leadsTo(s.resolver, 0, 1, 2)

	t.Log("A server hangs, and its kernel still accepts connections.")
	s.Cluster.Nodes[2].Signal(syscall.SIGSTOP)
	s.leadsTo(s.Servers[0], 0, 1)
	s.Cluster.Nodes[2].Signal(syscall.SIGCONT)
	s.leadsTo(s.resolver, 0, 1, 2)

	t.Log("When a drain ends, the resolver has forgotten the server.")
	s.waypoint("operator", "upgrade", "drain", "n2")
	if out := s.run("dig", "+short", web); out == "" || strings.Contains(out, s.Servers[1].Addr()) {
		t.Errorf("the resolver answers %q", out)
	}
	must.NoError(t, s.Cluster.Nodes[1].Restart(t.Context()))
	s.leadsTo(s.Servers[0], 0, 1, 2)
}

func TestAServerThatIsCutOffLosesAtTheResolverAndStillWorksAlone(t *testing.T) {
	s := start(t)
	must.NoError(t, s.Publish(t.Context(), s.Delegation(), nil))
	s.leadsTo(s.resolver, 0, 1, 2)

	t.Log("The resolver still reaches the server that the others do not.")
	defer s.leadsTo(s.resolver, 0, 1, 2) // The cleanup needs a quorum.
	defer s.Network.Disturb(network.Effect{Cut: true}, network.Both(s.Servers[:1], s.Servers[1:])...)()
	s.leadsTo(s.resolver, 1, 2)
	for end := time.Now().Add(2 * protocol.AddressTTL); time.Now().Before(end); {
		if out := s.run("dig", "+short", web); out == "" || strings.Contains(out, s.Servers[0].Addr()) {
			t.Fatalf("the resolver answers %q, want only the other servers", out)
		}
		must.NoError(t, harness.Pause(t.Context(), time.Second/2))
	}

	t.Log("It is the last one alive.")
	defer s.Cut(1)()
	defer s.Cut(2)()
	must.NoError(t, harness.Until(t.Context(), time.Minute, func() error {
		out, err := s.Run(t.Context(), "dig", "+short", web)
		if err != nil || !strings.Contains(out, s.Servers[0].Addr()) {
			return fmt.Errorf("the resolver answers %q (%v), want the last server", out, err)
		}
		return nil
	}))
}

func TestCheckLeadsAnOperatorToTheRightRecords(t *testing.T) {
	s := start(t)
	s.waypoint("hostname", "add", "shop."+Parent)
	s.waypoint("hostname", "add", Parent)
	must.NoError(t, s.Publish(t.Context(), "", nil))
	s.check(1, "The DNS host of example.test needs", "apps.example.test NS n1.ns.apps.example.test. missing", "n3.ns.apps.example.test A 10.77.0.3 missing",
		"n2 URLs 10.77.0.2:9704 ok a private address", "n2 DNS/udp 10.77.0.2:53 ok", "http://web.apps.example.test:9704/ web/web failed it has no address",
		"Give shop.example.test one record: CNAME web.apps.example.test.", "example.test has no prefix", "10.77.0.1, 10.77.0.2, 10.77.0.3")

	wrong := strings.Replace(s.Delegation(), "10.77.0.3", s.DNSHost.Addr(), 1)
	must.NoError(t, s.Publish(t.Context(), wrong+"shop CNAME gone.apps\n@ A "+s.DNSHost.Addr()+"\n", nil))
	s.check(1, "A 10.77.0.3 missing", "A 10.77.0.4 wrong", "alias of gone.apps.example.test", "10.77.0.4:9704: connection refused")

	// The third server has a name outside of the zone.
	other := strings.ReplaceAll(s.Delegation(), "n3.ns.apps", "third")
	must.NoError(t, s.Publish(t.Context(), other+"shop CNAME web.apps\n@ A 10.77.0.1\n", nil))
	s.check(0, "No problems", "NS third.example.test. ok", "http://shop.example.test:9704/ web/web ok", "it has addresses of its own")

	defer s.Cut(1)()
	s.check(1, "n2 URLs 10.77.0.2:9704 failed no answer", "n2 DNS/tcp 10.77.0.2:53 failed no answer")
}

func TestAnswersAreThoseOfNSD(t *testing.T) {
	s := start(t)
	s.waypoint("operator", "url", "-caa=ca.test")
	zone := "$TTL 300\n@ SOA n1.ns hostmaster 1 3600 600 1209600 5\n@ CAA 0 issue \"ca.test\"\n" + s.Delegation()
	for _, server := range s.Servers {
		for _, name := range []string{"@", "web", "web--v1"} {
			zone += name + " 10 A " + server.Addr() + "\n"
		}
	}
	must.NoError(t, s.Publish(t.Context(), "", map[string]string{Domain: zone}))
	// What differs by chance, and what a server may leave out.
	noise := regexp.MustCompile(`(?m)id: \d+|(hostmaster\S+) \d+|, (AUTHORITY|ADDITIONAL): \d+|^;; (AUTHORITY|ADDITIONAL) SECTION:|^; EDE.*`)
	ask := func(server *network.Host, query string) string {
		args := append([]string{"@" + server.Addr(), "+nocmd", "+nostats", "+nocookie", "+noednsnegotiation"}, strings.Fields(query)...)
		out := s.run("dig", args...)
		if !strings.Contains(out, "ANSWER: 0") && !strings.HasSuffix(query, "NS") {
			out = s.run("dig", append(args, "+noauthority", "+noadditional")...)
		}
		lines := slices.Sorted(strings.Lines(strings.ToLower(noise.ReplaceAllString(out, "$1")) + "\n"))
		return strings.Join(strings.Fields(strings.Join(lines, "")), " ")
	}
	var queries []string
	for _, name := range []string{"", "web.", "WeB.", "web--v1.", "web--v2.", "none.", "a.web.", "ns.", "n2.ns.", "n9.ns.", "*."} {
		for _, kind := range []string{"A", "AAAA", "NS", "SOA", "CAA", "TXT", "HTTPS", "TYPE1000"} {
			queries = append(queries, name+Domain+" "+kind)
		}
	}
	// The tests of RFC 8906, section 8.
	for _, options := range []string{"+noedns", "+tcp", "+norecurse", "+adflag", "+cdflag", "+zflag", "+dnssec", "+edns=1", "+ednsopt=100", "+ednsflags=0x40", "+bufsize=512"} {
		queries = append(queries, Domain+" SOA "+options)
	}
	for _, query := range queries {
		if got, want := ask(s.Servers[1], query), ask(s.DNSHost, query); got != want || !strings.Contains(got, "status:") {
			t.Errorf("%s:\n got %s\nwant %s", query, got, want)
		}
	}
	must.NoError(t, s.Publish(t.Context(), s.Delegation(), nil))
	if out := s.run("delv", "-i", "+short", web); len(strings.Fields(out)) != len(s.Servers) {
		t.Errorf("delv prints %q", out)
	}
}
