package state

import (
	"net/netip"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/hostnamepb"
)

// NeedsDomain is the message for a host below "localhost" to which no URL leads from the user's machine.
const NeedsDomain = "no URL, because the cluster has no domain, and its address leads only to its first app: " +
	`run "waypoint operator url -domain=DOMAIN", or "waypoint hostname add DOMAIN" for one app`

// IsLocalHost reports whether a host leads to the visitor's own machine.
func IsLocalHost(host string) bool { return strings.HasSuffix(host, "."+localDomain) }

// IsPrivateName reports whether a host has no public name, so that no ACME server can reach it.
func IsPrivateName(host string) bool {
	return IsLocalHost(host) || strings.HasSuffix(host, ".local") || strings.HasSuffix(host, ".internal")
}

// isRemote reports whether the cluster's users work on other machines than its servers.
func (tx *Tx) isRemote() bool { return tx.MachineSettings().GetRemote() || len(tx.Machines()) > 0 }

// URLNode returns the node with the ID if it serves URLs, and otherwise another node that does, or nil.
func (tx *Tx) URLNode(id string) *clusterpb.Node {
	for _, node := range append([]*clusterpb.Node{tx.Node(id)}, tx.Nodes()...) {
		if node.GetUrlAddr() != "" {
			return node
		}
	}
	return nil
}

// RemoteAddr returns the address at which users reach a node from elsewhere. The address is invalid for a cluster that
// may run on the user's own machine.
func (tx *Tx) RemoteAddr(node *clusterpb.Node) netip.Addr {
	if node == nil || !tx.isRemote() {
		return netip.Addr{}
	}
	candidates := slices.Clone(node.GetPublicAddrs())
	for _, machine := range tx.Machines() {
		if machine.GetServer() == node.GetName() {
			candidates = append(candidates, machine.GetPublicAddrs()...)
		}
	}
	for _, hostPort := range []string{node.GetUrlAddr(), node.GetGossipAddr()} {
		if addrPort, err := netip.ParseAddrPort(hostPort); err == nil {
			candidates = append(candidates, addrPort.Addr().String())
		}
	}
	for _, text := range candidates {
		addr, err := netip.ParseAddr(text)
		if err == nil && addr.IsGlobalUnicast() {
			return addr
		}
	}
	return netip.Addr{}
}

// HostAtAddress returns the host whose app also answers at the servers' IP addresses, or "". Only a remote cluster
// without a domain has such a host, since none of its names work for its users. It is the host that was assigned first,
// among those whose apps are deployed.
func (tx *Tx) HostAtAddress() string {
	if tx.URLSettings().GetDomain() != localDomain || !tx.isRemote() {
		return ""
	}
	var first *hostnamepb.Hostname
	for _, h := range tx.Hostnames(nil) {
		isEarlier := first == nil || h.GetCreatedAt().AsTime().Before(first.GetCreatedAt().AsTime())
		if isEarlier && IsLabel(h.GetName()) && h.GetPort() == 0 && tx.serves(h) && !tx.IsPreview(h.GetApp()) {
			first = h
		}
	}
	if first == nil {
		return ""
	}
	return tx.HostOf(first)
}

// HasHost reports whether a deployment of an app is served under any host.
func (tx *Tx) HasHost(ref *apppb.Ref) bool {
	return slices.ContainsFunc(tx.Hostnames(ref), tx.serves)
}

func (tx *Tx) serves(h *hostnamepb.Hostname) bool {
	if tx.IsTest(h.GetApp().GetProject(), h.GetApp().GetWorkspace()) {
		return false
	}
	return tx.HostOf(h) != "" && h.GetRedirect() == "" && tx.ServingDeployment(h.GetApp()) != nil
}
