package setup

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
)

func TestEmptyMachinesBecomeANewCluster(t *testing.T) {
	p := planOf(t, &survey{machines: empty(t, "a", "b", "c", "d")})
	wantEqual(t, roles(p), "a:bootstrap b:join c:join d:worker")
	wantEqual(t, p.fresh && p.mesh() && p.swarm, true)
	wantEqual(t, p.meshPrefix.String(), "10.197.0.0/24")
	wantEqual(t, strings.Join(p.Machines[0].packages, " "), "docker.io btrfs-progs rsync nftables git")
	server := configOf(t, p.serverConfigOf(p.Machines[1]))
	wantEqual(t, fmt.Sprint(server.values), "map[advertise:203.0.113.2:9701 archive_dir:/var/lib/waypoint-archives "+
		"data_dir:/var/lib/waypoint dns_addr::53 gossip_advertise:203.0.113.2:9703 log_history:7d name:b "+
		"public_addr:203.0.113.2 url_addr::443 url_http_addr::80]")
	runner := configOf(t, p.runnerConfigOf(p.Machines[1], "10.197.0.2"))
	wantEqual(t, fmt.Sprint(runner.values), "map[host:b swarm:true swarm_addr:10.197.0.2]")

	p = planOf(t, &survey{machines: empty(t, "a", "b", "c", "d", "e", "f")})
	wantEqual(t, roles(p), "a:bootstrap b:join c:join d:join e:join f:worker")
}

func TestInterruptedSetupNeverMakesASecondCluster(t *testing.T) {
	s := &survey{machines: empty(t, "a", "b", "c")}
	s.machines[2].firstStart, s.machines[2].data = bootstrap, serverData{pending: bootstrap, files: []string{"raft"}}
	wantEqual(t, roles(planOf(t, s)), "a:join b:join c:bootstrap")

	s = &survey{machines: empty(t, "a", "b", "c", "d")}
	withServer(t, s, s.machines[1], configHeading, release)
	p := planOf(t, s)
	wantEqual(t, roles(p), "a:join b:kept c:join d:worker")
	wantEqual(t, p.fresh && p.mesh(), true)

	// The cluster has admitted d, which has not stored the answer.
	s.machines[3].firstStart = join
	s.cluster.members = append(s.cluster.members,
		&clusterpb.Member{Node: &clusterpb.Node{Name: "d", Build: &versionpb.Build{Release: release}}})
	wantEqual(t, roles(planOf(t, s)), "a:join b:kept c:worker d:join")
}

func TestFinishedSetupHasNoSteps(t *testing.T) {
	s := finished(t, empty(t, "a", "b", "c")...)
	p := planOf(t, s)
	wantEqual(t, p.fresh, false)
	for _, m := range p.Machines {
		wantEqual(t, strings.Join(m.Steps, "; "), "")
	}

	// These tokens were replaced or revoked, and the machines have not got new ones.
	s.machines[0].serviceLogin.tokenID, s.machines[1].runnerLogin.tokenID = "old", "old"
	p = planOf(t, s)
	wantEqual(t, strings.Join(p.Machines[0].Steps, "; "), "start the machine service")
	wantEqual(t, p.Machines[1].newRunner, true)
	s.cluster.tokens = nil
	wantEqual(t, planOf(t, s).Machines[2].newService, true)
}

func TestAddedMachineIsAServerWhileOneIsMissing(t *testing.T) {
	wantEqual(t, roles(planOf(t, adding(t, "a", "b", "c"))), "c:join")
	wantEqual(t, roles(planOf(t, adding(t, "a", "b", "c", "d"))), "d:worker")

	s := adding(t, "a", "b", "c", "b")
	s.wishes.Replaces, s.machines[0].ID = "b", "successor"
	s.machines[0].network, s.machines[0].sshAddr = s.peers[1].network, s.peers[1].sshAddr
	s.peers = slices.Delete(s.peers, 1, 2)
	wantEqual(t, roles(planOf(t, s)), "b:join")
}

func TestMachineGetsItsLostServerBack(t *testing.T) {
	s := finished(t, empty(t, "a", "b", "c")...)
	s.wishes.Add, s.peers, s.machines = true, s.machines[:2], s.machines[2:]
	s.machines[0].Node, s.machines[0].Server.Active = nil, false
	_, problems := decide(s)
	wantText(t, fmt.Sprint(problems), "raft remove-peer c")

	s.cluster.members = s.cluster.members[:2]
	wantEqual(t, roles(planOf(t, s)), "c:join")

	s.cluster.machine("c").Server = ""
	wantEqual(t, roles(planOf(t, s)), "c:worker")
}

func TestRevokedRunnerGetsATokenAndStaysInTheSwarm(t *testing.T) {
	s := finished(t, empty(t, "a", "b", "c")...)
	s.cluster.runners = s.cluster.runners[:2]
	revoked := s.machines[2]
	revoked.runnerLogin.tokenID = "revoked"
	revoked.docker.info.Swarm.NodeAddr = "10.197.0.3"
	wantEqual(t, planOf(t, s).Machines[2].newRunner, true)

	revoked.docker.info.Swarm.NodeAddr = "203.0.113.3"
	_, problems := decide(s)
	wantText(t, fmt.Sprint(problems), "another swarm")
}

func TestAddedServerFollowsTheOthers(t *testing.T) {
	s := adding(t, "a", "b")
	s.peers[0].data.addresses.Configured.Profile = "wan"
	s.peers[0].data.addresses.Configured.URL = "10.0.0.1:8443"
	p := planOf(t, s)
	values := configOf(t, p.serverConfigOf(p.Machines[0])).values
	wantEqual(t, values["profile"]+" "+values["url_addr"]+" "+values["dns_addr"], "wan :8443 ")
}

func TestAdoptedClusterKeepsItsBehavior(t *testing.T) {
	byHand := func(release string, role runnerpb.SwarmRole) *survey {
		s := &survey{machines: empty(t, "a", "b")}
		withServer(t, s, s.machines[0], "bootstrap = true", release)
		for _, f := range s.machines {
			withRunner(s, f, role)
		}
		return s
	}
	p := planOf(t, byHand(release, runnerpb.SwarmRole_SWARM_ROLE_MANAGER))
	wantEqual(t, roles(p), "a:kept b:worker")
	wantEqual(t, p.network, machinepb.Network_NETWORK_NONE)
	wantEqual(t, p.fresh || p.Machines[0].newRunner, false)
	wantText(t, strings.Join(p.Machines[0].Steps, "\n"), "adopt it", "remove bootstrap", "start the machine service")
	wantText(t, strings.Join(p.Notes, "\n"), "how to move it")

	wantEqual(t, planOf(t, byHand(release, runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)).swarm, false)
}

func TestOperatorsSettingsAreKept(t *testing.T) {
	s := &survey{machines: empty(t, "a", "b")}
	s.machines[1].serverConfig = configOf(t, "# mine\nbootstrap = true\nurl_addr = \":8443\" # too\naddr = \"10.0.0.2:7000\"\n")
	p := planOf(t, s)
	text := p.serverConfigOf(p.Machines[1])
	wantText(t, text, "# mine\nurl_addr = \":8443\" # too\n", `advertise = "10.0.0.2:7000"`)
	wantEqual(t, strings.Contains(text, "bootstrap"), false)

	s.machines[1].serverConfig = configOf(t, text)
	again := configOf(t, planOf(t, s).serverConfigOf(p.Machines[1]))
	wantEqual(t, fmt.Sprint(again.values), fmt.Sprint(s.machines[1].serverConfig.values))
}

func TestSettingsStayText(t *testing.T) {
	pieces := []string{`"`, `\`, "\n", "${", "%{", "}", "#", "a", " ", "é", "="}
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var value string
		for range random.IntN(8) {
			value += pieces[random.IntN(len(pieces))]
		}
		edited := configOf(t, configOf(t, "kept = 1").edit(nil, []setting{{"name", value}}))
		wantEqual(t, fmt.Sprint(edited.values), fmt.Sprint(map[string]string{"kept": "1", "name": value}))
	}
}

func TestDNSAvoidsALocalResolver(t *testing.T) {
	s := &survey{machines: empty(t, "a")}
	s.machines[0].holders[port{"udp", "", 53, forDNS, false}] = "systemd-resolve"
	p := planOf(t, s)
	wantEqual(t, configOf(t, p.serverConfigOf(p.Machines[0])).values["dns_addr"], "203.0.113.1:53")
}

func TestAddressesAreThoseThatWork(t *testing.T) {
	withPrivate := func() *survey {
		s := &survey{machines: empty(t, "a", "b")}
		for i, f := range s.machines {
			f.network.Addrs = append(f.network.Addrs, netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}))
		}
		return s
	}
	addrs := func(s *survey) (text string) {
		for _, m := range planOf(t, s).Machines {
			text += fmt.Sprintf("%s/%s ", m.Addr, m.PublicAddr)
		}
		return text
	}
	wantEqual(t, addrs(withPrivate()), "10.0.0.1/203.0.113.1 10.0.0.2/203.0.113.2 ")

	s := withPrivate()
	block(s.machines[0], "10.0.0.2")
	wantEqual(t, addrs(s), "203.0.113.1/203.0.113.1 203.0.113.2/203.0.113.2 ")

	behindNAT := withPrivate()
	for _, f := range behindNAT.machines {
		f.network.Addrs = f.network.Addrs[1:]
	}
	wantEqual(t, addrs(behindNAT), "10.0.0.1/203.0.113.1 10.0.0.2/203.0.113.2 ")
	block(behindNAT.machines[1], "10.0.0.1")
	wantEqual(t, addrs(behindNAT), "203.0.113.1/203.0.113.1 203.0.113.2/203.0.113.2 ")

	s = withPrivate()
	s.wishes.Addrs = map[string]netip.Addr{"a": netip.MustParseAddr("10.9.9.9")}
	s.wishes.PublicAddrs = map[string]netip.Addr{"b": netip.MustParseAddr("198.51.100.7")}
	wantEqual(t, addrs(s), "10.9.9.9/203.0.113.1 10.0.0.2/198.51.100.7 ")
}

func TestMeshOverlapsNoRouteOrPool(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for range 100 {
		machines := empty(t, "a", "b")
		machines[1].docker.info.DefaultAddressPools = []struct{ Base string }{{"172.16.0.0/20"}}
		used := []netip.Prefix{netip.MustParsePrefix("172.16.0.0/20")}
		for _, f := range machines {
			route := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 197, byte(random.IntN(2)), 0}), 8+random.IntN(25)).Masked()
			f.network.Routes = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/1"), route}
			used = append(used, route)
		}
		if prefix := freePrefix(machines); !prefix.IsValid() || slices.ContainsFunc(used, prefix.Overlaps) {
			t.Fatalf("got %s beside %s", prefix, used)
		}
	}
}

func TestFirewallOpensClusterPortsOnlyToMachines(t *testing.T) {
	s := &survey{machines: empty(t, "a", "b"), wishes: Wishes{Network: machinepb.Network_NETWORK_NONE}}
	p := planOf(t, s)
	var opened []string
	for _, command := range firewallCommands("ufw", p.firewallRules(s, p.Machines[0]), false) {
		opened = append(opened, command[9]+"/"+command[3]+"<"+strings.TrimPrefix(command[5], "203.0.113."))
	}
	wantEqual(t, strings.Join(opened, " "),
		"9701/tcp<any 9702/tcp<any 9703/tcp<2 9703/udp<2 443/tcp<any 80/tcp<any 53/tcp<any 53/udp<any "+
			"2377/tcp<2 7946/tcp<2 7946/udp<2 4789/udp<2 9707/tcp<2")
}

func TestNetworkIsReadyWhenAllLiveMachinesAreConnected(t *testing.T) {
	s := adding(t, "a", "b", "c")
	p := planOf(t, s)
	added := &machinepb.Machine{Name: "c"}
	s.cluster.machines = append(s.cluster.machines, &machinepb.Status{Registered: true, Machine: added})
	for _, status := range s.cluster.machines[:2] {
		status.Machine.Facts = &machinepb.Facts{Mesh: "kernel"}
	}
	wantText(t, p.networkPending(s.cluster), "has not reported")
	added.Facts = &machinepb.Facts{Mesh: "kernel", MeshPeers: []string{"a"}}
	wantText(t, p.networkPending(s.cluster), "does not connect c and b: allow port 9706/udp")
	s.cluster.machines[1].Up = false
	wantEqual(t, p.networkPending(s.cluster), "")
}
