package machine

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"waypoint/fsm/state"
)

// machineAddrs returns all known IP addresses of the machines, sorted. The machine of a server need not be registered.
func machineAddrs(tx *state.Tx) []string {
	var addrs []string
	for _, m := range tx.Machines() {
		addrs = slices.Concat(addrs, []string{m.GetAddr(), m.GetMeshAddr()}, m.GetPublicAddrs(), m.GetFacts().GetAddrs())
	}
	for _, node := range tx.Nodes() {
		host, _, _ := net.SplitHostPort(node.GetAddr()) // An empty host is left out below.
		addrs = slices.Concat(addrs, []string{host}, node.GetPublicAddrs())
	}
	addrs = slices.DeleteFunc(addrs, func(text string) bool {
		_, err := netip.ParseAddr(text)
		return err != nil
	})
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// serverPorts returns the sorted TCP ports of the API, of the databases' locks and of the apps' URLs. Advertised are the
// addresses that clients get for the servers.
func serverPorts(tx *state.Tx, advertised []string) (ports []uint32) {
	addrs := slices.Clone(advertised)
	for _, node := range tx.Nodes() {
		addrs = append(addrs, node.GetAddr(), node.GetLockAddr(), node.GetUrlAddr(), node.GetUrlHttpAddr())
	}
	for _, addr := range addrs {
		_, text, _ := net.SplitHostPort(addr) // A server need not have each of these ports.
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			ports = append(ports, uint32(port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
