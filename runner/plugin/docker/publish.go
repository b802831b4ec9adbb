package docker

import (
	"fmt"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// udpClaim begins the items of labelExclusive for the UDP ports that instances publish on their machines.
const udpClaim = "UDP "

// udpClaims returns the items of labelExclusive for a deployment's ports. An old version must stop before a new one can
// have its port.
func udpClaims(ports plugin.Ports) (items []string) {
	for _, port := range ports.UDP {
		items = append(items, udpClaim+strconv.Itoa(port.Published))
	}
	return items
}

// checkPublished refuses ports that the instances cannot have.
func checkPublished(ports plugin.Ports, body *Body, inSwarm bool) error {
	access := body.access()
	for _, port := range ports.TCP {
		if access.HostNetwork && port.Target == port.Published {
			return errs.New(errs.Invalid, `use "docker": in the machine's network, the app opens port %d by itself: `+
				"remove the port block, or give it another value for published", port.Target)
		}
	}
	switch {
	case len(ports.UDP) == 0:
	case access.HostNetwork || access.NetworkOf != "":
		return errs.New(errs.Invalid, `use "docker": an app without a network of its own cannot publish port %d/udp: `+
			"remove the port block, or move it to the app that has the network", ports.UDP[0].Published)
	case *body.Replicas > 1 && !inSwarm: // A swarm places each instance on another machine.
		return errs.New(errs.Invalid, `use "docker": only one instance on a machine can have port %d/udp: `+
			"set replicas = 1", ports.UDP[0].Published)
	}
	return nil
}

// publishUDP makes a container publish UDP ports on all addresses of its machine.
func publishUDP(ports plugin.Ports, config *container.Config, host *container.HostConfig) error {
	if len(ports.UDP) == 0 {
		return nil
	}
	config.ExposedPorts = network.PortSet{}
	host.PortBindings = network.PortMap{}
	for _, port := range ports.UDP {
		target, err := network.ParsePort(fmt.Sprintf("%d/udp", port.Target))
		if err != nil {
			return errs.New(errs.Invalid, "publish port %d/udp: %w", port.Published, err)
		}
		config.ExposedPorts[target] = struct{}{}
		binding := network.PortBinding{HostPort: strconv.Itoa(port.Published)}
		host.PortBindings[target] = append(host.PortBindings[target], binding)
	}
	return nil
}

// udpOfService returns the ports of a service. They bypass the swarm's routing mesh, which would hide the addresses of
// clients, and which a service that is found by DNS cannot use.
func udpOfService(ports plugin.Ports) (configs []swarm.PortConfig) {
	for _, port := range ports.UDP {
		configs = append(configs, swarm.PortConfig{
			Protocol:      network.UDP,
			TargetPort:    uint32(port.Target),
			PublishedPort: uint32(port.Published),
			PublishMode:   swarm.PortConfigPublishModeHost,
		})
	}
	return configs
}
