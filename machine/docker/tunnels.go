package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// An engine that is starting can run containers before its overlay driver knows the machine's address: see agentSetup
// in libnetwork, from Docker 20.10 to at least 28.5. It announces their endpoints without the end of their tunnel, and
// never corrects that. Other nodes log "Invalid VTEP", and send them nothing. The network's load balancer has the fault
// too, and outlives each container, so the whole engine must restart. The engine shows only what it has announced for
// containers, and only once they are healthy.

// Tunnels finds the swarm's networks in which this has happened. It is for one goroutine at a time.
type Tunnels struct {
	Engine Engine
	// sound has the IDs of the containers' endpoints in networks without the fault. Such a network needs no second
	// look until the engine restarts, which replaces all endpoints. Each look leaves errors in the engine's log.
	sound []string
}

// FindBroken returns the name of a network in which other nodes cannot reach this one, or "" if it finds none.
func (t *Tunnels) FindBroken(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	engine, err := t.Engine.Connect()
	if err != nil {
		return "", err
	}
	defer engine.Close()
	listed, err := engine.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return "", fmt.Errorf("list the containers: %w", err)
	}
	before := t.sound
	t.sound = nil
	unknown := endpointsByNetwork(listed.Items)
	for id, endpoints := range unknown {
		if slices.ContainsFunc(endpoints, func(endpoint string) bool { return slices.Contains(before, endpoint) }) {
			t.sound = append(t.sound, endpoints...)
			delete(unknown, id)
		}
	}
	for id, endpoints := range unknown {
		network, err := inspectOverlay(ctx, engine, id)
		if err != nil {
			return "", fmt.Errorf("inspect network %s: %w", id, err)
		}
		switch valid, invalid := network.countTunnels(endpoints); {
		case invalid > 0 && len(network.Peers) > 1: // The fault does no harm to a node that is alone.
			return network.Name, nil
		case valid == len(endpoints):
			t.sound = append(t.sound, endpoints...)
		}
	}
	return "", nil
}

// endpointsByNetwork returns the IDs of the containers' endpoints, by the IDs of the swarm's networks.
func endpointsByNetwork(containers []container.Summary) map[string][]string {
	endpoints := map[string][]string{}
	for _, c := range containers {
		for _, endpoint := range overlayEndpoints(c) {
			endpoints[endpoint.NetworkID] = append(endpoints[endpoint.NetworkID], endpoint.EndpointID)
		}
	}
	return endpoints
}

// overlay is a part of what "docker network inspect --verbose" prints.
type overlay struct {
	Name     string
	Peers    []struct{} // the nodes in the network, with this one
	Services map[string]struct{ Tasks []announcement }
}

// announcement is what a node has told the others about an endpoint.
type announcement struct {
	EndpointID string
	Info       map[string]string
}

// countTunnels counts how many of some endpoints are announced with and without a valid address.
func (o overlay) countTunnels(endpoints []string) (valid, invalid int) {
	for _, service := range o.Services {
		for _, endpoint := range service.Tasks {
			addr, isAnnounced := endpoint.Info["Host IP"]
			if !isAnnounced || !slices.Contains(endpoints, endpoint.EndpointID) {
				continue
			}
			if _, err := netip.ParseAddr(addr); err != nil {
				invalid++
			} else {
				valid++
			}
		}
	}
	return valid, invalid
}

// inspectOverlay makes its own request, because Docker's client fails on the address "<nil>" in the verbose answers of
// older engines.
func inspectOverlay(ctx context.Context, engine *client.Client, id string) (found overlay, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker/networks/"+id+"?verbose=true", nil)
	if err != nil {
		return found, err
	}
	dial := func(context.Context, string, string) (net.Conn, error) { return engine.Dialer()(ctx) }
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return found, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return found, fmt.Errorf("the engine answers %s", response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&found)
	return found, err
}

// Restart restarts the machine's own engine with its containers. It starts no engine that somebody has stopped.
func Restart(ctx context.Context) error {
	output, err := exec.CommandContext(ctx, "systemctl", "try-restart", "docker.service").CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl: %w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}
