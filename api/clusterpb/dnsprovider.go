package clusterpb

import "slices"

// HasDNSProvider reports whether any of the nodes has a DNS provider.
func HasDNSProvider(nodes []*Node) bool {
	return slices.ContainsFunc(nodes, func(n *Node) bool { return n.GetDnsProvider() != nil })
}

// KeptAtProvider reports whether any of the nodes keeps exactly this name, which may be a wildcard, at a DNS provider.
func KeptAtProvider(nodes []*Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n *Node) bool { return slices.Contains(n.GetDnsProvider().GetNames(), name) })
}
