package docker

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/runner/engine"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// TestProjectsOutnumberAddressPools leaves the engine one block of its default pools: enough for one network, unless that is divided.
func TestProjectsOutnumberAddressPools(t *testing.T) {
	b := newFixture(t)
	e, labels := b.engine(), engine.WorkspaceLabels(b.app)
	t.Cleanup(func() {
		dockerd.Docker(t, "network", "prune", "--force", "--filter=label="+engine.LabelProject+"="+b.app.Project)
	})
	_, _ = e.NetworkRemove(t.Context(), "docker_gwbridge", client.NetworkRemoveOptions{}) // if a swarm has left it
	for i, subnet := range []string{"172.18.0.0/15", "172.20.0.0/14", "172.24.0.0/13", "192.168.0.0/17", "192.168.128.0/18", "192.168.192.0/19", "192.168.224.0/20"} {
		_, err := e.NetworkCreate(t.Context(), fmt.Sprint("other", i), client.NetworkCreateOptions{
			Labels: labels, IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: netip.MustParsePrefix(subnet)}}},
		})
		must.NoError(t, err)
	}
	provide := func(name string) error {
		return e.ProvideNetwork(t.Context(), name, client.NetworkCreateOptions{Driver: "bridge", Labels: labels})
	}
	must.NoError(t, provide("p1"))
	must.NoError(t, engine.Each([]string{"p2", "p3", "p4"}, provide))
	must.NoError(t, provide("p5"))
	var got []string
	for _, name := range []string{"p1", "p2", "p3", "p4", "p5"} {
		found, err := e.NetworkInspect(t.Context(), name, client.NetworkInspectOptions{})
		must.NoError(t, err)
		got = append(got, found.Network.IPAM.Config[0].Subnet.String())
	}
	slices.Sort(got)
	if want := []string{"172.16.0.0/22", "192.168.240.0/22", "192.168.244.0/22", "192.168.248.0/22", "192.168.252.0/22"}; !slices.Equal(got, want) {
		t.Errorf("subnets are %q", got)
	}
}
