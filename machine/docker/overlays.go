package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/machine/deadconn"
)

const (
	// swarmIDLength is the length of the IDs that a swarm gives to its networks. Those of an engine have 64 characters.
	// Asking for the networks instead would involve the swarm's managers, which may just have lost their leader.
	swarmIDLength = 25
	// ingress is the network through which a swarm passes on the connections of visitors.
	ingress = "ingress"
	// listTimeout is how long an engine may hold up the checks of the containers that are known already.
	listTimeout = 3 * time.Second
)

// Overlays finds the containers that are in the swarm's networks. It is for one goroutine at a time.
type Overlays struct {
	Engine Engine
	// known has the namespaces by the IDs of their endpoints, which change when a container restarts.
	known map[string]deadconn.Namespace
}

// Namespaces returns the network namespaces of those containers, with the subnets of those networks. If the engine does
// not answer, it returns the last known ones with the error.
func (o *Overlays) Namespaces(ctx context.Context) ([]deadconn.Namespace, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	err := o.refresh(ctx)
	namespaces := slices.Collect(maps.Values(o.known))
	// During a boot, the engine's socket takes calls long before the engine answers them.
	isStarting := o.known == nil && ctx.Err() != nil
	if err != nil && !errors.Is(err, ErrStopped) && !isStarting {
		return namespaces, fmt.Errorf("list the containers: %w", err)
	}
	return namespaces, nil
}

func (o *Overlays) refresh(ctx context.Context) error {
	engine, err := o.Engine.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	listed, err := engine.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return err
	}
	next := map[string]deadconn.Namespace{}
	unknown := map[string]container.Summary{}
	for _, c := range listed.Items {
		key, _ := overlaysOf(c)
		if namespace, isKnown := o.known[key]; isKnown {
			next[key] = namespace
		} else if key != "" {
			unknown[key] = c
		}
	}
	o.known = next
	// The order is random, so a container on which the engine hangs does not hide the same others each time.
	for key, c := range unknown {
		found, err := engine.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		settings := found.Container.NetworkSettings
		if settings == nil || settings.SandboxKey == "" {
			continue // The container has ended.
		}
		_, subnets := overlaysOf(c)
		name := strings.TrimPrefix(found.Container.Name, "/")
		o.known[key] = deadconn.Namespace{Name: name, Path: settings.SandboxKey, Subnets: subnets}
	}
	return nil
}

// overlaysOf returns the joined IDs of a container's endpoints in the swarm's networks, and those networks' subnets.
func overlaysOf(c container.Summary) (endpoints string, subnets []netip.Prefix) {
	for _, endpoint := range overlayEndpoints(c) {
		endpoints += endpoint.EndpointID
		subnets = append(subnets,
			netip.PrefixFrom(endpoint.IPAddress, endpoint.IPPrefixLen).Masked(),
			netip.PrefixFrom(endpoint.GlobalIPv6Address, endpoint.GlobalIPv6PrefixLen).Masked())
	}
	return endpoints, slices.DeleteFunc(subnets, func(subnet netip.Prefix) bool { return !subnet.IsValid() })
}

// overlayEndpoints returns a container's endpoints in the swarm's networks, in the order of the networks' names.
func overlayEndpoints(c container.Summary) (endpoints []*network.EndpointSettings) {
	if c.NetworkSettings == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
		endpoint := c.NetworkSettings.Networks[name]
		if endpoint != nil && len(endpoint.NetworkID) == swarmIDLength && name != ingress {
			endpoints = append(endpoints, endpoint)
		}
	}
	return endpoints
}
