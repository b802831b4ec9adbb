package probe

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"

	"waypoint/internal/hostnet"
)

// internalInterface matches the interfaces of containers and virtual machines, and that of Waypoint's own mesh.
var internalInterface = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}|veth|virbr|cni|podman|lx[cd]br|waypoint)`)

func describe() (*Network, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	network := &Network{Routes: hostnet.Routes()}
	for _, i := range interfaces {
		addrs, err := i.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", i.Name, err)
		}
		for _, addr := range addrs {
			prefix, err := netip.ParsePrefix(addr.String())
			if err != nil || !prefix.Addr().IsGlobalUnicast() {
				continue
			}
			if i.Flags&net.FlagUp != 0 && !internalInterface.MatchString(i.Name) {
				network.Addrs = append(network.Addrs, prefix.Addr())
			}
		}
	}
	first := slices.Index(network.Addrs, defaultSource())
	if first > 0 {
		network.Addrs[0], network.Addrs[first] = network.Addrs[first], network.Addrs[0]
	}
	return network, nil
}

// defaultSource returns the local address of the default route for IPv4, if there is one.
func defaultSource() netip.Addr {
	// Dialing UDP only chooses a route, and sends nothing. The address is one for documents.
	conn, err := net.DialUDP("udp4", nil, &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 9})
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
