package setup

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/machine/probe"
	"waypoint/test/must"
)

const release = "0.3.0"

// empty returns machines with Debian and nothing else. The first is at 203.0.113.1.
func empty(t *testing.T, names ...string) (machines []*facts) {
	for i, name := range names {
		system, err := parseSystem("kernel=Linux\ncpu=x86_64\nsystemd=yes\ncommand=apt-get\ncommand=ps\ncertificates=yes\n" +
			"distribution=Debian\nfreeForData=9000000\nfreeForPrograms=9000000\nname=" + name + "\nid=id-" + name)
		must.NoError(t, err)
		addr := netip.AddrFrom4([4]byte{203, 0, 113, byte(i + 1)})
		machines = append(machines, &facts{
			System: system, destination: "root@" + name, sshAddr: addr, newRelease: release,
			network: &probe.Network{Addrs: []netip.Addr{addr}},
			holders: map[port]string{}, failures: map[probe.Endpoint]string{},
		})
	}
	return machines
}

func configOf(t *testing.T, text string) *config {
	t.Helper()
	c, err := parseConfig(serverConfig, strings.Split(strings.TrimSuffix(text, "\n"), "\n"))
	must.NoError(t, err)
	return c
}

// withServer gives a machine a running server of the survey's cluster, which it creates if necessary.
func withServer(t *testing.T, s *survey, f *facts, config, release string) {
	if s.cluster == nil {
		s.cluster = &clusterState{id: "cluster", cas: []string{"sha256:ca"}}
	}
	f.Node = &datadir.Node{ClusterID: "cluster", NodeID: "node-" + f.Name, Name: f.Name}
	f.Server.Active, f.serverConfig = true, configOf(t, config)
	f.data.addresses.Self.Addr = f.sshAddr.String() + ":9701"
	s.cluster.members = append(s.cluster.members, &clusterpb.Member{Gossip: "alive", Node: &clusterpb.Node{
		Id: f.Node.NodeID, Name: f.Name, Addr: f.data.addresses.Self.Addr, Build: &versionpb.Build{Release: release},
	}})
}

// withRunner gives a machine a connected runner. With a role, its engine is in the cluster's swarm.
func withRunner(s *survey, f *facts, role runnerpb.SwarmRole) {
	f.runnerLogin = storedLogin{present: true, ca: "sha256:ca", tokenID: "runner-" + f.Name}
	f.Runner.Active, f.docker.unit = true, Unit{Installed: true, Active: true}
	s.cluster.tokens = append(s.cluster.tokens, &authpb.Token{Id: f.runnerLogin.tokenID})
	s.cluster.runners = append(s.cluster.runners,
		&runnerpb.Runner{Host: f.Name, State: runnerpb.State_STATE_ATTACHED, SwarmRole: role})
	if role != runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED {
		withSwarm(f, "ours")
	}
}

func withSwarm(f *facts, manager string) {
	swarm := &f.docker.info.Swarm
	swarm.LocalNodeState, swarm.ControlAvailable, swarm.RemoteManagers = "active", true, []swarmManager{{manager}}
}

// finished returns a survey of machines that init has set up completely.
func finished(t *testing.T, machines ...*facts) *survey {
	s := &survey{machines: machines}
	for _, f := range machines {
		withServer(t, s, f, configHeading, release)
		withRunner(s, f, runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
		f.platform.commands = append(f.platform.commands, "btrfs", "rsync", "nft", "git")
		f.Service.Active = true
		f.serviceLogin = storedLogin{present: true, ca: "sha256:ca", tokenID: "machine-" + f.Name}
		s.cluster.tokens = append(s.cluster.tokens, &authpb.Token{Id: f.serviceLogin.tokenID})
		s.cluster.machines = append(s.cluster.machines, &machinepb.Status{Registered: true, Up: true, Machine: &machinepb.Machine{
			Name: f.Name, SystemId: f.ID, Addr: f.sshAddr.String(), Server: f.Name, TokenId: f.serviceLogin.tokenID,
		}})
	}
	s.cluster.settings = &machinepb.Settings{
		Network: machinepb.Network_NETWORK_MESH, MeshPrefix: "10.197.0.0/24", MeshPort: 9706, Servers: 3,
	}
	return s
}

// adding returns a survey in which the last machine is added to a cluster of the others.
func adding(t *testing.T, names ...string) *survey {
	machines := empty(t, names...)
	last := len(machines) - 1
	s := finished(t, machines[:last]...)
	s.wishes.Add, s.peers, s.machines = true, s.machines, machines[last:]
	return s
}

// decide does what look does, for a survey that is complete.
func decide(s *survey) (*Plan, Problems) {
	p := newPlan(s)
	p.chooseAddresses(s)
	p.chooseProfile(s)
	p.describe(s)
	return p, slices.Concat(checkMachines(s.machines), checkMembership(s), checkPlan(s, p), checkNetwork(s, p, false))
}

func planOf(t *testing.T, s *survey) *Plan {
	t.Helper()
	p, problems := decide(s)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return p
}

// roles lists how each machine gets its server, such as "a:bootstrap b:join c:kept d:worker".
func roles(p *Plan) string {
	var words []string
	for _, m := range p.Machines {
		role := m.firstStart
		switch {
		case m.Server == "":
			role = "worker"
		case role == "":
			role = "kept"
		}
		words = append(words, fmt.Sprintf("%s:%s", m.Name, role))
	}
	return strings.Join(words, " ")
}

// block makes all that from sends to an address get lost.
func block(from *facts, addr string) {
	for _, port := range []string{"9701", "9702", "9703", "9706", "9707"} {
		for _, network := range []string{"tcp", "udp"} {
			from.failures[probe.Endpoint{Network: network, Addr: addr + ":" + port}] = "no answer"
		}
	}
}

func wantEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}
