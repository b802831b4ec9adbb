// Package hostnet answers questions about the network interfaces of this machine. It changes nothing.
package hostnet

import (
	"net"
	"net/netip"
)

// MTU returns the MTU of the interface that has an address. It returns 0 if it finds no such interface.
func MTU(addr netip.Addr) int {
	interfaces, _ := net.Interfaces() // Without a list, no interface is found.
	for _, candidate := range interfaces {
		addrs, _ := candidate.Addrs() // An interface may be gone by now.
		for _, own := range addrs {
			network, isIP := own.(*net.IPNet)
			if isIP && network.IP.Equal(addr.AsSlice()) {
				return candidate.MTU
			}
		}
	}
	return 0
}
