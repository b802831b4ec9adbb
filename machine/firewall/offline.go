package firewall

import (
	"fmt"
	"slices"
	"strconv"
)

// offlineMark is the bit of a packet's mark that says that an offline container has sent it.
const offlineMark = 0x00400000

// offlineMarks returns the chain for the bridges' table that marks the packets with which offline containers leave
// their own networks.
func (c Confinement) offlineMarks() string {
	const chain = `
	chain offline {
		type filter hook input priority filter; policy accept;
		iifname "veth*" iifgroup { %s } meta mark set meta mark | %#x
	}
`
	groups := strconv.Itoa(GroupOffline)
	if c.NewAreOffline {
		groups += ", " + strconv.Itoa(GroupNew)
	}
	return fmt.Sprintf(chain, groups, offlineMark)
}

// offlineFilter returns the chains for the table of Rules that drop those packets. An offline container may answer, and
// may connect to the servers.
func (c Confinement) offlineFilter() string {
	const chains = `
	set offline_ports { type inet_service; %[2]s }
	chain offline_machine {
		ct direction reply accept
		icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
		tcp dport @offline_ports accept
		counter drop
	}
	chain offline {
		ct direction reply accept
		ct status dnat counter drop
		ip daddr @machines4 goto offline_machine
		ip6 daddr @machines6 goto offline_machine
		counter drop
	}
	chain offline_forward {
		type filter hook forward priority filter - 20; policy accept;
		meta mark & %#[1]x == 0 accept
		iifname "docker*" goto offline
		iifname "br-*" goto offline
	}
	chain offline_input {
		type filter hook input priority filter - 20; policy accept;
		meta mark & %#[1]x == 0 accept
		iifname "docker*" goto offline_machine
		iifname "br-*" goto offline_machine
	}
`
	// The ports for visitors lead to the apps of other workspaces.
	ports := slices.DeleteFunc(slices.Clone(c.ServerPorts), func(port uint16) bool { return port == 80 || port == 443 })
	elements := ""
	if len(ports) > 0 {
		elements = "elements = { " + portList(ports) + " };"
	}
	return fmt.Sprintf(chains, offlineMark, elements)
}
