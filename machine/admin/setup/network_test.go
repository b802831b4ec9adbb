package setup

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestRulesThatRefuseEverythingElseGetOneForTheMesh(t *testing.T) {
	const mesh = "-A INPUT -i waypoint0 -j ACCEPT"
	for rules, want := range map[string]bool{
		"": false,
		"-P INPUT ACCEPT;-A INPUT -s 192.0.2.9/32 -j DROP":      false,
		"-P INPUT DROP;-A INPUT -i lo -j ACCEPT":                true,
		"-P INPUT DROP;" + mesh:                                 false,
		"-A INPUT -j REJECT --reject-with icmp-host-prohibited": true,
		`-A INPUT -m comment --comment "the rest" -j DROP`:      true,
		"-A INPUT -j DROP;" + mesh:                              true,
		mesh + ";-A INPUT -j DROP":                              false,
	} {
		s := &survey{machines: empty(t, "a")}
		s.machines[0].platform.rejectsMesh = rejectsMesh(strings.Split(rules, ";"))
		p := planOf(t, s)
		if p.allowsMesh(p.Machines[0]) != want || strings.Contains(fmt.Sprint(p.Notes), "after a reboot") != want {
			t.Errorf("with %q, want %v: %v", rules, want, p.Notes)
		}
		s.machines[0].platform.firewall = "ufw"
		wantEqual(t, p.allowsMesh(p.Machines[0]), false)
	}
}

func TestANewPublicAddressReplacesOnlyTheOldOne(t *testing.T) {
	s := finished(t, empty(t, "a")...)
	f := s.machines[0]
	f.serverConfig = configOf(t, "public_addr = \"192.0.2.5,2001:db8::5\"\ndns_addr = \"192.0.2.5:53\"\nurl_addr = \":443\"")
	f.data.addresses.Configured.PublicAddrs = "192.0.2.5,2001:db8::5"
	s.cluster.node("a").PublicAddrs = []string{"192.0.2.5", "2001:db8::5"}
	p := planOf(t, s)
	wantEqual(t, p.publicChangeOf(s, p.Machines[0]), nil)
	wantText(t, fmt.Sprint(p.Notes), "-public-addr=a=203.0.113.1")

	for addr, want := range map[string]string{
		"203.0.113.1": "map[dns_addr:203.0.113.1:53 public_addr:203.0.113.1,2001:db8::5 url_addr::443]",
		"2001:db8::6": "map[dns_addr:192.0.2.5:53 public_addr:192.0.2.5,2001:db8::6 url_addr::443]",
	} {
		s.wishes.PublicAddrs = map[string]netip.Addr{"a": parseAddr(addr)}
		m := planOf(t, s).Machines[0]
		wantText(t, fmt.Sprint(m.Steps), "restart the server with the public address "+addr)
		changed := configOf(t, p.publicChangeOf(s, m).config(m))
		wantEqual(t, fmt.Sprint(changed.values), want)
		wantEqual(t, changed.generated(), false)
	}
	s.wishes.PublicAddrs["a"] = parseAddr("2001:db8::5")
	wantEqual(t, len(planOf(t, s).Machines[0].Steps), 0)
}

func TestOnlyANewClusterRefusesAMachineWithoutIPv4(t *testing.T) {
	addr := parseAddr("2001:db8::1")
	s := &survey{machines: empty(t, "a")}
	s.machines[0].network.Addrs = []netip.Addr{addr}
	s.machines[0].sshAddr = addr
	_, problems := decide(s)
	wantText(t, fmt.Sprint(problems), "need IPv4", "-advertise=a=2001:db8::1")
	s.wishes.Addrs = map[string]netip.Addr{"a": addr}
	wantText(t, fmt.Sprint(planOf(t, s).Notes), "a has only IPv6")
	wantText(t, fmt.Sprint(planOf(t, finished(t, s.machines...)).Notes), "a has only IPv6")
}

func TestAddingAMachineWhoseNetworkTheSwarmHidesIsNoted(t *testing.T) {
	s := adding(t, "a", "b")
	values{"info": {`{"Swarm":{"Cluster":{"DefaultAddrPool":["10.0.0.0/9"]}}}`}}.decode("info", &s.peers[0].docker.info)
	s.machines[0].network.Routes = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}
	wantText(t, fmt.Sprint(planOf(t, s).Notes), "b uses 10.0.0.0/16, which overlaps the swarm's addresses 10.0.0.0/9")
}
