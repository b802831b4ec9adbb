package cluster

import (
	"fmt"
	"net"
	"regexp"

	"waypoint/errs"
)

// advertise returns the address that others should dial to reach bound.
func advertise(configured, bound string) (string, error) {
	host, port, err := net.SplitHostPort(bound)
	if err != nil {
		return "", fmt.Errorf("read address: %w", err)
	}
	if configured != "" {
		configuredHost, configuredPort, err := net.SplitHostPort(configured)
		if err != nil {
			return "", errs.New(errs.Invalid, "advertised address %q: %w", configured, err)
		}
		if configuredPort == "0" {
			configuredPort = port
		}
		return net.JoinHostPort(configuredHost, configuredPort), nil
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = bestIP(ownAddresses()).String()
	}
	return net.JoinHostPort(host, port), nil
}

// ownAddress is an address of one of this host's network interfaces.
type ownAddress struct {
	device string
	ip     net.IP
}

// ownAddresses returns those that it can read.
func ownAddresses() (all []ownAddress) {
	devices, _ := net.Interfaces()
	for _, device := range devices {
		addrs, _ := device.Addrs()
		for _, addr := range addrs {
			if network, ok := addr.(*net.IPNet); ok {
				all = append(all, ownAddress{device.Name, network.IP})
			}
		}
	}
	return all
}

// localBridge matches the devices that Docker, Podman, CNI, LXC and libvirt make. Other hosts cannot reach their addresses,
// and often have the same ones.
var localBridge = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}$|podman|cni|flannel|lx[cd]br|incusbr|virbr)`)

// bestIP returns the address that other hosts most likely reach: IPv4 before IPv6, and a local bridge or loopback only if
// there is no other.
func bestIP(all []ownAddress) net.IP {
	best, bestRank := net.IPv4(127, 0, 0, 1), 0
	for _, a := range all {
		rank := 1
		if a.ip.To4() != nil {
			rank++
		}
		if !localBridge.MatchString(a.device) {
			rank += 2
		}

		if a.ip.IsGlobalUnicast() && rank > bestRank {
			best, bestRank = a.ip, rank
		}
	}
	return best
}
