package zone

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
)

// serversLabel is the label below which name servers have their names. No app has a name that deep.
const serversLabel = "ns"

// maxServerLabel leaves room for the longest domain, in bytes.
const maxServerLabel = 60

// NameServer is a name in the NS records of the zone.
type NameServer struct {
	Host  string // without a final dot
	Addrs []netip.Addr
}

// NameServers returns the name servers of a domain in the order of nodes. They are all nodes that have a port for
// DNS, running or not. Nodes whose names differ only in characters that a host cannot have share one name server.
func NameServers(nodes []*clusterpb.Node, domain string) []NameServer {
	var servers []NameServer
	for _, node := range nodes {
		if node.GetDnsAddr() == "" {
			continue
		}
		host := cmp.Or(label(node.GetName()), label(node.GetId())) + "." + serversLabel + "." + domain
		if i := slices.IndexFunc(servers, func(s NameServer) bool { return s.Host == host }); i >= 0 {
			servers[i].Addrs = append(servers[i].Addrs, PublicAddrs(node)...)
		} else {
			servers = append(servers, NameServer{host, PublicAddrs(node)})
		}
	}
	return servers
}

// label converts a name to a label of a host. The result may be empty.
func label(name string) string {
	text := strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(name))
	return strings.Trim(text[:min(len(text), maxServerLabel)], "-")
}

// Listed reports whether the names of apps lead to a node.
func Listed(node *clusterpb.Node) bool {
	return node.GetUrlAddr() != "" && node.GetDrainedAt() == nil && node.GetUrlDownAt() == nil
}

// PublicAddrs returns the addresses at which visitors reach the nodes, sorted, each once.
func PublicAddrs(nodes ...*clusterpb.Node) []netip.Addr {
	var addrs []netip.Addr
	for _, node := range nodes {
		for _, text := range node.GetPublicAddrs() {
			if addr, err := netip.ParseAddr(text); err == nil {
				addrs = append(addrs, addr)
			}
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}
