package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// A container is connected to a bridge by a veth interface. The group of that interface says whether the container is
// confined. Nothing in the container can change the group, and the kernel keeps it for as long as the interface exists.
const (
	// GroupNew is the group that Linux gives to a new interface. It is treated like GroupConfined, so that the rules
	// hold from a container's first packet.
	GroupNew      = 0
	GroupConfined = 9701
	GroupFree     = 9702
	// GroupOffline is confined, and reaches nothing outside either.
	GroupOffline = 9703
)

const (
	// confinedMark is the bit of a packet's mark that says that a confined container has sent it.
	confinedMark = 0x00200000

	linkLocal4 = "169.254.0.0/16"
	// linkLocal6 includes the addresses at which AWS and Google Cloud offer their link-local services with IPv6.
	linkLocal6 = "{ fe80::/10, fd00:ec2::/32, fd20:ce::254 }"
)

// Confinement says what confined containers cannot reach, besides link-local addresses and this machine. As a Ruleset,
// it only marks their packets. Rules drops them, so that the service of an earlier release, which gives no groups to
// interfaces, lifts the confinement when it writes its own rules.
type Confinement struct {
	// Machines are the addresses of all machines.
	Machines []netip.Addr
	// ServerPorts are the TCP ports that stay open on the machines. There is at least one.
	ServerPorts []uint16
	// NewAreOffline treats GroupNew like GroupOffline. It must be set before an offline container starts.
	NewAreOffline bool
}

func (Confinement) name() string { return "bridge waypoint" }

// script marks the packets on the bridges, because the tables for IP do not see at which interface they have entered.
// A neighbor on the bridge may forward packets, which would then count as its own.
func (c Confinement) script() string {
	const chains = `
	chain prerouting {
		type filter hook prerouting priority filter; policy accept;
		iifname "veth*" iifgroup { %[1]d, %[2]d, %[5]d } meta mark set meta mark | %#[3]x
	}
	chain forward {
		type filter hook forward priority filter; policy accept;
		meta mark & %#[3]x == 0 accept
		oifname != "veth*" accept
		ip daddr %[4]s counter drop
		ip daddr @machines4 counter drop
		ip6 daddr @machines6 counter drop
	}
`
	body := fmt.Sprintf(chains, GroupNew, GroupConfined, confinedMark, linkLocal4, GroupOffline)
	return fmt.Sprintf("table %s {\n%s%s}\n", c.name(), c.sets(), body+c.offlineMarks())
}

func (c Confinement) sets() string {
	return addressSet("machines4", "ipv4_addr", c.Machines, netip.Addr.Is4) +
		addressSet("machines6", "ipv6_addr", c.Machines, netip.Addr.Is6)
}

// filter adds the chains to the table of Rules that drop marked packets. The first runs before Docker redirects the
// ports that other containers publish. The second also gets broadcasts and multicasts.
//
// Packets are dropped and not rejected, so that a container whose interface is still in GroupNew tries again. Port 53
// stays open, because the resolvers of clouds have link-local addresses.
func (c Confinement) filter() string {
	const chains = `
	chain confined_machine {
		ct direction reply accept
		icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
		udp dport 53 accept
		tcp dport 53 accept
		ip daddr %[2]s counter drop
		ip6 daddr %[3]s counter drop
		tcp dport { %[4]s } accept
		counter drop
	}
	chain confined {
		ip daddr %[2]s goto confined_machine
		ip6 daddr %[3]s goto confined_machine
		ip daddr @machines4 goto confined_machine
		ip6 daddr @machines6 goto confined_machine
		fib daddr type local goto confined_machine
	}
	chain confined_prerouting {
		type filter hook prerouting priority dstnat - 20; policy accept;
		meta mark & %#[1]x == 0 accept
		iifname "docker*" goto confined
		iifname "br-*" goto confined
	}
	chain confined_input {
		type filter hook input priority filter - 20; policy accept;
		meta mark & %#[1]x == 0 accept
		iifname "docker*" goto confined_machine
		iifname "br-*" goto confined_machine
	}
`
	body := fmt.Sprintf(chains, confinedMark, linkLocal4, linkLocal6, portList(c.ServerPorts))
	return fmt.Sprintf("table %s {\n%s%s}\n", table, c.sets(), body+c.offlineFilter())
}

const downloadsTable = "inet waypoint_downloads"

// CloseDownloads keeps the Docker engine itself from link-local addresses. The engine downloads the URLs of a
// Dockerfile's ADD instructions in the machine's network. Cgroup is the engine's control group of version 2, such as
// "system.slice/docker.service". If it is empty, or Linux is older than 5.13, the rules apply to all processes of root.
func CloseDownloads(ctx context.Context, cgroup string) error {
	const script = `table %s {
	chain output {
		type filter hook output priority filter - 10; policy accept;
		ct direction reply accept
		ip daddr %[2]s tcp dport != 53 %[4]s counter reject with tcp reset
		ip6 daddr %[3]s tcp dport != 53 %[4]s counter reject with tcp reset
	}
}
`
	closeTo := func(sender string) error {
		rules := fmt.Sprintf(script, downloadsTable, linkLocal4, linkLocal6, sender)
		_, err := nft(ctx, deletion(downloadsTable)+rules, "-f", "-")
		return err
	}
	inCgroup := fmt.Sprintf("socket cgroupv2 level %d %q", strings.Count(cgroup, "/")+1, cgroup)
	if cgroup != "" && closeTo(inCgroup) == nil {
		return nil
	}
	return closeTo("meta skuid 0")
}

// OpenDownloads undoes CloseDownloads, if that was called.
func OpenDownloads(ctx context.Context) error {
	_, err := nft(ctx, deletion(downloadsTable), "-f", "-")
	return err
}
