package hostnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// widestRoute is the shortest prefix of a route to a network. Wider routes are default routes, which a VPN may have
// split in two.
const widestRoute = 8

// Routes returns the sorted IPv4 networks that this machine is connected to, or has routes to in any table. It leaves
// out default routes, and networks that are a part of another one.
func Routes() []netip.Prefix {
	trie, _ := os.ReadFile("/proc/net/fib_trie") // Without it, the networks of the interfaces are the routes.
	routes := parseRoutes(string(trie))
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			routes = append(routes, prefix.Masked())
		}
	}
	return networksOf(routes)
}

// networksOf reduces routes to the networks that Routes returns.
func networksOf(routes []netip.Prefix) (networks []netip.Prefix) {
	slices.SortFunc(routes, netip.Prefix.Compare)
	var last netip.Prefix
	for _, route := range routes {
		isNetwork := route.Addr().Is4() && route.Addr().IsGlobalUnicast() && route.Bits() >= widestRoute
		if isNetwork && !last.Overlaps(route) {
			networks = append(networks, route)
			last = route
		}
	}
	return networks
}

// parseRoutes reads /proc/net/fib_trie, in which a line "|-- 10.0.0.0" is followed by lines like "/24 link UNICAST".
func parseRoutes(trie string) []netip.Prefix {
	var routes []netip.Prefix
	var leaf string
	for line := range strings.Lines(trie) {
		words := strings.Fields(line)
		switch {
		case len(words) == 2 && words[0] == "|--":
			leaf = words[1]
		case len(words) > 0 && strings.HasPrefix(words[0], "/"):
			route, err := netip.ParsePrefix(leaf + words[0])
			if err == nil {
				routes = append(routes, route)
			}
		}
	}
	return routes
}
