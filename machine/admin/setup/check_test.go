package setup

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/cluster/datadir"
	"waypoint/test/must"
)

func TestDockerWithNftablesIsRefused(t *testing.T) {
	for output, want := range map[string]int{
		`dockerInfo={"FirewallBackend":{"Driver":"iptables+firewalld"}}`: 0,
		`dockerInfo={"FirewallBackend":{"Driver":"nftables+firewalld"}}`: 1,
		`dockerInfo={"FirewallBackend":{"Driver":"nftables"}}`:           1,
		`dockerNftables=yes`: 1,
	} {
		system, err := parseSystem(output)
		must.NoError(t, err)
		s := &survey{machines: empty(t, "a")}
		s.machines[0].docker = system.docker
		_, problems := decide(s)
		wantEqual(t, len(problems), want)
		for _, problem := range problems {
			wantText(t, problem.Text, `remove "firewall-backend"`)
		}
	}
}

func TestEachProblemNamesItsMachineAndRemedy(t *testing.T) {
	three := func(change func(s *survey, a, b *facts)) func() *survey {
		return func() *survey {
			s := &survey{machines: empty(t, "a", "b", "c")}
			change(s, s.machines[0], s.machines[1])
			return s
		}
	}
	added := func(name string, change func(s *survey, f *facts)) func() *survey {
		return func() *survey {
			s := adding(t, "a", "c", "d", name)
			change(s, s.machines[0])
			return s
		}
	}
	const b = "b (root@b)"
	for _, c := range []struct {
		machine, text string
		survey        func() *survey
	}{
		{b, "does not run systemd", three(func(_ *survey, _, b *facts) { b.platform.systemd = false })},
		{b, "/var/lib has 1 GiB free", three(func(_ *survey, _, b *facts) { b.platform.freeForData = 1 << 30 })},
		{b, "install what Debian calls docker.io", three(func(_ *survey, _, b *facts) { b.platform.commands = nil })},
		{b, "live-restore", three(func(_ *survey, _, b *facts) { b.docker.info.LiveRestoreEnabled = true })},
		{b, "comes from Podman", three(func(_ *survey, _, b *facts) { b.docker.substitute = "Podman" })},
		{b, "by 1m0s: synchronize", three(func(_ *survey, _, b *facts) { b.clockAhead = -time.Minute })},
		{"a (root@b)", "root@a has the same host name", three(func(_ *survey, _, b *facts) { b.Name = "a" })},
		{"$(x) (root@b)", "cannot name a machine", three(func(_ *survey, _, b *facts) { b.Name = "$(x)" })},
		{b, "has files, but no complete server", three(func(_ *survey, _, b *facts) { b.data.files = []string{"raft"} })},
		{b, "a recover that did not finish", three(func(_ *survey, _, b *facts) { b.data.pending = "recover" })},
		{b, "its runner belongs to another", three(func(_ *survey, _, b *facts) { b.runnerLogin.present = true })},
		{b, "port 80/tcp is needed for the URLs of apps, but nginx has it", three(func(_ *survey, _, b *facts) {
			b.holders[port{"tcp", "", 80, "the URLs of apps", false}] = "nginx"
		})},
		{b, "port 53/udp is needed for DNS, but named has it", three(func(_ *survey, _, b *facts) {
			b.holders[port{"udp", "", 53, forDNS, false}] = "named"
			b.holders[port{"udp", "203.0.113.2", 53, forLocalDNS, false}] = "named"
		})},
		{b, "a cannot reach it at 203.0.113.2, on 9701/tcp, 9702/tcp, 9703/tcp, 9703/udp, 9706/udp, 9707/tcp (no answer)",
			three(func(_ *survey, a, _ *facts) { block(a, "203.0.113.2") })},
		{b, "belongs to the cluster other", three(func(s *survey, a, b *facts) {
			withServer(t, s, a, "", release)
			b.Node = &datadir.Node{ClusterID: "other"}
		})},
		{b, "no longer part of the cluster", three(func(s *survey, a, b *facts) {
			withServer(t, s, a, "", release)
			b.Node = &datadir.Node{ClusterID: "cluster", NodeID: "removed", Name: "b"}
		})},
		{b, "docker swarm leave", three(func(_ *survey, a, b *facts) {
			withSwarm(a, "one")
			withSwarm(b, "another")
		})},
		{"", "without -network first", three(func(s *survey, a, _ *facts) {
			withServer(t, s, a, "", release)
			withRunner(s, a, runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
			s.wishes.Network = machinepb.Network_NETWORK_MESH
		})},
		{"c (root@c)", "waypoint machine replace c root@c", added("c", func(_ *survey, f *facts) { f.ID = "new" })},
		{b, "it would get release 0.4.0", added("b", func(_ *survey, f *facts) { f.newRelease = "0.4.0" })},
		{b, "docker swarm leave", added("b", func(_ *survey, f *facts) { withSwarm(f, "own") })},
		{b, "cannot reach the server a", added("b", func(_ *survey, f *facts) { block(f, "203.0.113.1") })},
		{b, "is that of a", added("b", func(s *survey, f *facts) { f.network, f.sshAddr = s.peers[0].network, s.peers[0].sshAddr })},
		{b, "it uses 10.0.0.0/8", added("b", func(_ *survey, f *facts) {
			f.network.Routes = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
		})},
		{"", "does not know its machines", added("b", func(s *survey, _ *facts) { s.cluster.settings = nil })},
	} {
		_, problems := decide(c.survey())
		if len(problems) != 1 || problems[0].Machine != c.machine {
			t.Errorf("want one problem of %q with %q: %v", c.machine, c.text, problems)
			continue
		}
		wantText(t, problems[0].Text, c.text, ": ")
	}
}

func TestMachinesOwnFirewallIsNoProblemUntilItIsOpened(t *testing.T) {
	s := &survey{machines: empty(t, "a", "b")}
	s.machines[1].platform.firewall = "ufw"
	block(s.machines[0], "203.0.113.2")
	wantEqual(t, len(checkNetwork(s, planOf(t, s), true)), 1)
}

func TestAServerIsDialedAtANewAddressThatTheClusterLacks(t *testing.T) {
	s := adding(t, "a", "b")
	s.cluster.node("a").Addr = "198.51.100.1:9701"
	block(s.machines[0], "198.51.100.1")
	planOf(t, s)

	block(s.machines[0], "203.0.113.1")
	_, problems := decide(s)
	wantText(t, fmt.Sprint(problems), "cannot reach the server a at 203.0.113.1:9701")
}
