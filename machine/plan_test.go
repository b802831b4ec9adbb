package machine

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/machinepb"
	"waypoint/machine/cgroup"
	"waypoint/test/must"
)

// meshWish returns the wish for the first of three machines, of which the last has no key yet.
func meshWish() *machinepb.WatchResponse {
	return &machinepb.WatchResponse{
		Machine:  &machinepb.Machine{Name: "a", Addr: "192.0.2.1", MeshAddr: "10.197.0.1"},
		Settings: &machinepb.Settings{Network: machinepb.Network_NETWORK_MESH, MeshPrefix: "10.197.0.0/24", MeshPort: 9706},
		Peers: []*machinepb.Peer{
			{Name: "b", Addr: "2001:db8::2", MeshAddr: "10.197.0.2", PublicKey: bytes.Repeat([]byte{2}, 32)},
			{Name: "c", Addr: "::ffff:192.0.2.3", MeshAddr: "10.197.0.3"},
		},
	}
}

func addrs(texts ...string) (list []netip.Addr) {
	for _, text := range texts {
		list = append(list, netip.MustParseAddr(text))
	}
	return list
}

func TestInvalidWishesAreRefused(t *testing.T) {
	type wish = *machinepb.WatchResponse
	for _, test := range []struct {
		want   string
		change func(wish)
	}{
		{"not the IP address", func(w wish) { w.Machine = nil }},
		{"not the IP address", func(w wish) { w.Peers[0].Addr = "b.example.com" }},
		{"not the IP address", func(w wish) { w.Peers[0].Addr = "fe80::1%x }; flush ruleset" }},
		{"not the IP address", func(w wish) { w.Peers[0].Addr = "0.0.0.0" }},
		{"does not know the network", func(w wish) { w.Settings.Network = 9 }},
		{"not an IPv4 network", func(w wish) { w.Settings.MeshPrefix = "0.0.0.0/0" }},
		{"not an IPv4 network", func(w wish) { w.Settings.MeshPrefix = "10.0.0.0/8" }},
		{"not an IPv4 network", func(w wish) { w.Settings.MeshPrefix = "127.0.0.0/24" }},
		{"contains a machine's own address", func(w wish) { w.Peers[1].Addr = "10.197.0.9" }},
		{"not a port", func(w wish) { w.Settings.MeshPort = 1<<16 + 22 }},
		{"this machine has no address", func(w wish) { w.Machine.MeshAddr = "10.198.0.1" }},
		{"it has no address", func(w wish) { w.Peers[0].MeshAddr = "192.0.2.77" }},
		{"not one of WireGuard", func(w wish) { w.Peers[1].PublicKey = []byte{3} }},
		{"the same", func(w wish) { w.Peers[1].PublicKey = w.Peers[0].PublicKey }},
		{"the same", func(w wish) { w.Peers[0].MeshAddr = w.Machine.MeshAddr }},
	} {
		w := meshWish()
		test.change(w)
		if _, err := planFor(w); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("the error for %v is %v, want %q", w, err, test.want)
		}
	}
}

func TestAPlanRoutesOnlyThePrefix(t *testing.T) {
	text := rapid.OneOf(rapid.String(), rapid.StringMatching(`(10\.197|192\.0)\.[02]\.[0-4](/[123][0-4])?`))
	rapid.Check(t, func(t *rapid.T) {
		w := meshWish()
		fields := []*string{&w.Machine.Addr, &w.Machine.MeshAddr, &w.Settings.MeshPrefix, &w.Peers[0].Addr, &w.Peers[0].MeshAddr}
		*fields[rapid.IntRange(0, len(fields)-1).Draw(t, "field")] = text.Draw(t, "text")
		p, err := planFor(w)
		if err != nil {
			return
		}
		peer := p.mesh.Peers[0]
		isInside := p.mesh.Addr.Contains(peer.Addr) && peer.Addr != p.mesh.Addr.Addr()
		if !isInside || p.mesh.Addr.Contains(peer.Outside) || p.mesh.Addr.Bits() < minPrefixBits {
			t.Fatalf("the plan is %+v", p)
		}
	})
}

func TestWhoReachesTheSwarmOutsideOfTheMesh(t *testing.T) {
	const machines = "192.0.2.1 192.0.2.3 2001:db8::2"
	for _, test := range []struct {
		name    string
		network machinepb.Network
		members []netip.Addr
		want    string
	}{
		{"a swarm in the mesh", machinepb.Network_NETWORK_MESH, nil, ""},
		{"a swarm that moves", machinepb.Network_NETWORK_MESH, addrs("192.0.2.3"), machines},
		{"no mesh", machinepb.Network_NETWORK_NONE, nil, machines},
		{"an unregistered node", machinepb.Network_NETWORK_NONE, addrs("2001:db8::9"), machines + " 2001:db8::9"},
	} {
		w := meshWish()
		w.Settings.Network = test.network
		p, err := planFor(w)
		must.NoError(t, err)
		if got := strings.Trim(fmt.Sprint(p.rules(test.members).Members), "[]"); got != test.want {
			t.Errorf("%s: the members are %q, want %q", test.name, got, test.want)
		}
	}
}

func TestMembersAreForgottenOnlyWhenTheyAreGone(t *testing.T) {
	var members swarmMembers
	now := time.Now()
	members.restore(addrs("192.0.2.1", "192.0.2.2"), now)
	first := addrs("192.0.2.1", "10.197.0.3")
	for _, step := range []struct {
		name  string
		after time.Duration
		found survey
		want  []netip.Addr
	}{
		{"Docker is stopped", time.Hour, survey{}, addrs("192.0.2.1", "192.0.2.2")},
		{"a worker misses one", time.Minute, survey{members: first, isAnswer: true}, addrs("192.0.2.1", "192.0.2.2")},
		{"it stays away", memberMemory, survey{members: first, isAnswer: true}, addrs("192.0.2.1")},
		{"a manager knows all", 0, survey{members: addrs("192.0.2.4"), isAnswer: true, isComplete: true}, addrs("192.0.2.4")},
	} {
		now = now.Add(step.after)
		members.note(step.found, now)
		if got := members.outside(netip.MustParsePrefix("10.197.0.1/24")); !slices.Equal(got, step.want) {
			t.Errorf("%s: the members are %v, want %v", step.name, got, step.want)
		}
	}
}

func TestSurveysTakeOnlyAddressesOfOtherMachines(t *testing.T) {
	var found survey
	for _, text := range []string{"", "invalid IP", "0.0.0.0", "127.0.0.1", "192.0.2.1:2377", "[2001:db8::1]:2377", "2001:db8::2"} {
		found.add(text)
	}
	if want := addrs("192.0.2.1", "2001:db8::1", "2001:db8::2"); !slices.Equal(found.members, want) {
		t.Errorf("the members are %v, want %v", found.members, want)
	}
}

func TestOnlyADrainedRebootOfThisBootReboots(t *testing.T) {
	for reason := range machinepb.Drain_Reason_name {
		for phase := range machinepb.Drain_Phase_name {
			for _, boot := range []string{"this", "earlier", ""} {
				drain := &machinepb.Drain{Reason: machinepb.Drain_Reason(reason), Phase: machinepb.Drain_Phase(phase), BootId: boot}
				want := fmt.Sprint(drain.Reason, drain.Phase, " ", boot) == "REASON_REBOOT PHASE_DRAINED this"
				if isRebootDue(drain, "this") != want || isRebootDue(drain, "") {
					t.Errorf("wrong decision for %v", drain)
				}
			}
		}
	}
}

func TestFactsAreReadFromTheirFiles(t *testing.T) {
	if got := cgroup.Number("MemTotal:   2048 kB\nMemAvailable:  1024 kB\n", "MemAvailable:"); got != 1024 {
		t.Errorf("the available memory is %d", got)
	}
	if got := systemName("NAME=\"Debian\"\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\n"); got != "Debian GNU/Linux 12 (bookworm)" {
		t.Errorf("the system is %q", got)
	}
	if got := systemName("PRETTY_NAME=x" + strings.Repeat("é", maxSystem)); len(got) != maxSystem-1 {
		t.Errorf("a long name has become %q", got)
	}
}
