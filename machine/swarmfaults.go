package machine

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"waypoint/internal/task"
	"waypoint/machine/deadconn"
)

const (
	// swarmGossipPort is the TCP port on which each node of a swarm listens.
	swarmGossipPort = 7946
	nodeDialTimeout = 3 * time.Second
	// blockedAfter is how many surveys in a row must fail to reach a node. The swarm needs less time to notice that a
	// node is down.
	blockedAfter = 4
)

// swarmFaults are faults of the swarm's network that only an admin can repair. They are no part of the service's own
// problem, which would stop an upgrade.
type swarmFaults struct {
	hiddenSubnets []string
	blockedNodes  []string
}

// hiddenSubnets returns the sorted subnets of containers that overlap a route of the machine.
func hiddenSubnets(namespaces []deadconn.Namespace, routes []netip.Prefix) []string {
	var hidden []netip.Prefix
	for _, namespace := range namespaces {
		for _, subnet := range namespace.Subnets {
			if slices.ContainsFunc(routes, subnet.Overlaps) {
				hidden = append(hidden, subnet)
			}
		}
	}
	slices.SortFunc(hidden, netip.Prefix.Compare)
	return reportedNetworks(slices.Compact(hidden))
}

// reportedNetworks returns as many of the networks as fit into a report.
func reportedNetworks(networks []netip.Prefix) (texts []string) {
	for _, network := range networks[:min(len(networks), maxAddrs)] {
		texts = append(texts, network.String())
	}
	return texts
}

// nodeFailures counts, by host name, how often in a row a node has taken no connection. A node behind a firewall is
// ready all the same, because it calls the managers itself.
type nodeFailures map[string]int

// findBlocked dials the nodes that are ready, and returns the sorted names of those that keep failing.
func (f nodeFailures) findBlocked(ctx context.Context, ready map[string]netip.AddrPort) (blocked []string) {
	names := slices.Sorted(maps.Keys(ready))
	counts := make([]int, len(names))
	var dialing task.WaitGroup
	for i, name := range names {
		dialing.Go(func() {
			conn, err := (&net.Dialer{Timeout: nodeDialTimeout}).DialContext(ctx, "tcp", ready[name].String())
			if err != nil {
				counts[i] = f[name] + 1
				return
			}
			_ = conn.Close()
		})
	}
	dialing.Wait()
	clear(f)
	for i, name := range names {
		f[name] = counts[i]
		if counts[i] >= blockedAfter && len(blocked) < maxAddrs {
			blocked = append(blocked, name)
		}
	}
	return blocked
}
