package docker

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestOnlyUDPIsPublishedOnTheMachine(t *testing.T) {
	ports := plugin.Ports{
		TCP: []plugin.PublishedPort{{Target: 22, Published: 2222}},
		UDP: []plugin.PublishedPort{{Target: 53, Published: 5353}},
	}
	var config container.Config
	var host container.HostConfig
	must.NoError(t, publishUDP(ports, &config, &host))
	bindings := host.PortBindings[network.MustParsePort("53/udp")]
	if len(host.PortBindings) != 1 || !slices.Equal(bindings, []network.PortBinding{{HostPort: "5353"}}) {
		t.Errorf("the container publishes %v", host.PortBindings)
	}
	if got := udpOfService(ports); len(got) != 1 || got[0].PublishedPort != 5353 || got[0].TargetPort != 53 {
		t.Errorf("the service publishes %v", got)
	}
	two := &Body{Replicas: new(2)}
	if checkPublished(ports, two, false) == nil || checkPublished(ports, two, true) != nil {
		t.Error("two instances can have the port only in a swarm")
	}
}
