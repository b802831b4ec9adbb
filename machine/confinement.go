package machine

import (
	"net"
	"net/netip"
	"regexp"
	"slices"

	"waypoint/api/machinepb"
	"waypoint/machine/firewall"
)

// maxAddrs is the limit that the API puts on the addresses in a report.
const maxAddrs = 64

// dockerInterface matches the names that Docker gives to its interfaces.
var dockerInterface = regexp.MustCompile(`^(docker|veth|br-[0-9a-f]{12}$)`)

// confinementFor returns what confined containers must not reach. It is nil if no server has said that.
func confinementFor(wish *machinepb.WatchResponse) *firewall.Confinement {
	c := &firewall.Confinement{ServerPorts: validPorts(wish.GetServerPorts()), NewAreOffline: wish.GetKeepOffline()}
	if len(c.ServerPorts) == 0 {
		return nil
	}
	for _, text := range wish.GetMachineAddrs() {
		// Other machines have reported these texts, and a wrong one must not stop all changes to this machine.
		if addr, err := parseAddr(text); err == nil {
			c.Machines = append(c.Machines, addr)
		}
	}
	slices.SortFunc(c.Machines, netip.Addr.Compare)
	c.Machines = slices.Compact(c.Machines)
	return c
}

// readAddrs returns the addresses for the machine's facts, as far as it can read them.
func readAddrs() (texts []string) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if dockerInterface.MatchString(i.Name) {
			continue // Other machines give the same addresses to their containers.
		}
		addrs, _ := i.Addrs()
		for _, addr := range addrs {
			prefix, err := netip.ParsePrefix(addr.String())
			if err == nil && prefix.Addr().IsGlobalUnicast() {
				texts = append(texts, prefix.Addr().String())
			}
		}
	}
	slices.Sort(texts)
	return texts[:min(len(texts), maxAddrs)]
}
