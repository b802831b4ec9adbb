package lifecycle

import (
	"net"
	"slices"
	"strings"

	"waypoint/api/machinepb"
)

// ServerAddrs returns the addresses with which a client goes on when some machines have left. It drops the saved
// addresses of those machines, and adds the addresses of each other server that the client does not know yet.
func (c *Cluster) ServerAddrs(saved []string, leaving []string) []string {
	addrs := slices.Clone(saved)
	for _, name := range leaving {
		addrs = slices.DeleteFunc(addrs, c.leadsTo(c.Machine(name).GetMachine()))
	}
	for _, status := range c.Machines {
		m := status.GetMachine()
		advertised := c.Member(m.GetServer()).GetNode().GetAddr()
		_, port, err := net.SplitHostPort(advertised)
		if err != nil || slices.Contains(leaving, m.GetName()) || slices.ContainsFunc(addrs, c.leadsTo(m)) {
			continue
		}
		// It is not known whether the client is inside of the machines' own network.
		addrs = append(addrs, advertised)
		for _, ip := range m.GetPublicAddrs() {
			if public := net.JoinHostPort(ip, port); public != advertised {
				addrs = append(addrs, public)
			}
		}
	}
	if len(addrs) == 0 {
		return saved
	}
	return addrs
}

// leadsTo returns a function that reports whether an address of the form "host:port" is that of a machine.
func (c *Cluster) leadsTo(m *machinepb.Machine) func(addr string) bool {
	advertised := c.Member(m.GetServer()).GetNode().GetAddr()
	sshHost := m.GetSsh()[strings.LastIndex(m.GetSsh(), "@")+1:]
	hosts := append([]string{m.GetAddr(), sshHost}, m.GetPublicAddrs()...)
	return func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return addr == advertised || err == nil && host != "" && slices.Contains(hosts, host)
	}
}
