package machine

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// startMesh returns machines whose mesh works, and whose ports answer.
func startMesh(t *testing.T, size int) (*fakeCluster, []*host) {
	c := newCluster(t, machinepb.Network_NETWORK_MESH)
	var hosts []*host
	for i := range size {
		h := c.register(i + 1)
		h.echo()
		h.start()
		h.awaitPeers(i)
		hosts = append(hosts, h)
	}
	return c, hosts
}

func TestTheSwarmsPortsAreOpenOnlyInTheMesh(t *testing.T) {
	t.Parallel()
	c, hosts := startMesh(t, 3)
	a, b, last := hosts[0], hosts[1], hosts[2]
	last.wantOpen(a.meshAddr(), swarmPorts()...)
	a.wantOpen(a.meshAddr(), swarmPorts()...)
	conn, err := a.dial(b.meshAddr(), otherPort(), patience)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, exchange(conn, strings.Repeat("full packets ", 20_000), patience))
	if link := a.Sh("ip link show waypoint0"); !strings.Contains(link, "mtu 1320") {
		t.Errorf("on a link with the MTU 1400, the interface is %s", link)
	}

	stranger := c.connect(9)
	stranger.Sh("ip route add 10.197.0.0/24 via %s", a.addr())
	stranger.wantOpen(a.addr(), otherPort())
	stranger.wantOpen(a.addr6(), otherPort())
	stranger.wantClosed(swarmPorts(), a.addr(), a.addr6())
	stranger.wantClosed([]port{otherPort()}, a.meshAddr())
	b.wantClosed(swarmPorts(), a.addr())

	c.change(func() { c.hosts = slices.Clone(hosts[:2]) })
	a.awaitPeers(1)
	last.wantClosed([]port{otherPort()}, a.meshAddr())
	must.NoError(t, exchange(conn, "the others go on", patience))
}

func TestWithoutAMeshThePortsAreOpenOnlyToMembers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, machinepb.Network_NETWORK_NONE)
	a, b := c.register(1), c.register(2)
	unregistered, stranger := c.connect(3), c.connect(9)
	a.echo()
	b.echo()
	// Docker does not run yet, as after a reboot.
	must.NoError(t, os.WriteFile(filepath.Join(a.dir, membersFile), []byte(`["2001:db8::3"]`), 0o600))
	// A container of a has a's address on the link.
	container := newNamespace(t)
	a.Plug("gateway", container.Namespace)
	a.Sh(`ip address add 172.18.0.1/24 dev gateway; echo 1 >/proc/sys/net/ipv4/ip_forward
		nft 'table ip docker { chain nat { type nat hook postrouting priority srcnat; oifname eth0 masquerade; }; }'`)
	container.Sh("ip link set eth0 up; ip address add 172.18.0.2/24 dev eth0; ip route add default via 172.18.0.1")
	stranger.wantOpen(a.addr(), swarmPorts()...)
	stranger.wantOpen(a.addr6(), swarmPorts()...)
	container.wantOpen(b.addr(), swarmPorts()...)

	a.start()
	a.awaitPeers(0)
	b.wantOpen(a.addr(), swarmPorts()...)
	unregistered.wantOpen(a.addr6(), swarmPorts()...)
	stranger.wantClosed(swarmPorts(), a.addr(), a.addr6())
	container.wantOpen(b.addr(), otherPort())
	container.wantClosed(swarmPorts(), a.addr(), b.addr())
}

func TestADeposedPeerLosesOnlyTheOverlayNetworks(t *testing.T) {
	t.Parallel()
	for network, addrOf := range map[machinepb.Network]func(*host) string{
		machinepb.Network_NETWORK_MESH: (*host).meshAddr,
		machinepb.Network_NETWORK_NONE: (*host).addr,
	} {
		t.Run(network.String(), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, network)
			a, b := c.register(1), c.register(2)
			for _, h := range []*host{a, b} {
				h.echo()
				h.start()
			}
			overlay := port{"udp", "4789"}
			b.wantOpen(addrOf(a), overlay)

			c.change(func() { b.deposed = true })
			wait.For(t, patience, "the rules", func() bool { return strings.Contains(a.Sh("nft list ruleset"), "deposed") })
			b.wantClosed([]port{overlay}, addrOf(a))
			a.wantClosed([]port{overlay}, addrOf(b))
			b.wantOpen(addrOf(a), port{"tcp", "2377"}, port{"udp", "7946"})
			b.wantOpen(a.addr(), otherPort())

			// Docker must not wait for a peer that is gone, but must answer it as soon as it is back.
			gossip := port{"tcp", "7946"}
			a.wantOpen(addrOf(b), gossip)
			c.change(func() { b.down = true })
			wait.For(t, patience, "a refusal", func() bool {
				conn, err := a.dial(addrOf(b), gossip, time.Second)
				if err == nil {
					conn.Close()
				}
				return errors.Is(err, syscall.ECONNREFUSED)
			})
			a.wantOpen(addrOf(b), port{"tcp", "2377"}, port{"udp", "7946"})
			c.change(func() { b.down = false })
			a.wantOpen(addrOf(b), gossip)

			c.change(func() { b.deposed = false })
			b.wantOpen(addrOf(a), overlay)
			a.wantOpen(addrOf(b), overlay)
		})
	}
}

func TestRulesAndInterfaceComeBack(t *testing.T) {
	t.Parallel()
	_, hosts := startMesh(t, 2)
	a, b := hosts[0], hosts[1]
	rules := a.Sh("nft --stateless list ruleset")
	for _, damage := range []string{"nft flush ruleset", "nft flush chain inet waypoint swarm", "ip link delete waypoint0; nft flush ruleset"} {
		a.Sh("%s", damage)
		wait.For(t, patience, "the rules after "+damage, func() bool { return a.Sh("nft --stateless list ruleset || true") == rules })
	}
	b.wantOpen(a.meshAddr(), swarmPorts()...)
}

func TestTheMeshReturnsWithoutAServer(t *testing.T) {
	t.Parallel()
	c, hosts := startMesh(t, 2)
	a, b := hosts[0], hosts[1]
	conn, err := b.dial(a.meshAddr(), otherPort(), patience)
	must.NoError(t, err)
	defer conn.Close()
	c.change(func() { c.refusal = errs.New(errs.Unauthenticated, "the token is revoked") })
	wait.For(t, patience, "the refusal", func() bool { return strings.Contains(a.log.String(), "the token is revoked") })
	must.NoError(t, exchange(conn, "without a token", patience))

	a.stop()
	b.wantClosed(swarmPorts(), a.addr())
	a.start()
	must.NoError(t, exchange(conn, "after a restart", patience))

	// The handshake comes before any traffic. Otherwise the peer would use the lost session for 15 seconds.
	a.stop()
	a.Sh("ip link delete waypoint0; nft flush ruleset")
	before := len(a.log.String())
	a.start()
	wait.For(t, patience, "a handshake", func() bool { return strings.Contains(a.log.String()[before:], "reached=m2") })
	must.NoError(t, exchange(conn, "after a reboot", patience))
	b.wantClosed(swarmPorts(), a.addr())
}

func TestProblemsAreReportedAndChangeNothing(t *testing.T) {
	t.Parallel()
	c, hosts := startMesh(t, 2)
	a, b := hosts[0], hosts[1]
	hasProblem := func(text string) func(*machinepb.Facts) bool {
		return func(f *machinepb.Facts) bool { return strings.Contains(f.GetProblem(), text) }
	}
	c.change(func() { c.settings.MeshPrefix = "0.0.0.0/0" })
	a.await("the refusal", hasProblem("0.0.0.0/0"))
	b.wantOpen(a.meshAddr(), swarmPorts()...)

	c.change(func() {
		c.settings = meshWish().GetSettings()
		c.settings.MeshPort = 4789 // The test listens there.
	})
	a.await("the taken port", hasProblem("4789/udp"))
	c.change(func() { c.settings = meshWish().GetSettings() })
	b.wantOpen(a.meshAddr(), swarmPorts()...)

	c.change(func() {
		a.drain = &machinepb.Drain{Reason: machinepb.Drain_REASON_REBOOT, Phase: machinepb.Drain_PHASE_DRAINED, BootId: a.facts.GetBootId()}
	})
	a.await("the failed reboot", hasProblem("this test does not reboot"))
	c.change(func() { a.drain = nil })
	a.awaitPeers(1)
	if strings.Contains(b.log.String(), "rebooting") {
		t.Error("a machine without a drain has tried to reboot")
	}
}
