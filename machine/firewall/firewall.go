// Package firewall closes the ports of the Docker swarm to all but the cluster's machines, and the machines to confined
// containers. It keeps nftables tables of its own with the program nft, and changes no other rule. A packet must pass
// all tables, so the rules of Docker, ufw and firewalld apply as before. Frontend opens the ports of apps in the latter
// two, and DockerRules restores those of Docker after a flush.
//
// The package must not know where its rules come from.
//
// Without the mesh, the rules go by the address that a packet claims to come from. They do not stop somebody who can
// forge that address, and the traffic stays clear text.
//
// After the takeover of a volume, the other machines also drop 4789/udp from and to the former writer, until it has
// reported that the volume's apps have stopped. So no app keeps talking to an old database. Meanwhile none of that
// machine's containers reaches those of the other machines. While the cluster has no contact with that machine, their
// connections to its port 7946 also fail at once, because Docker would wait 10 seconds for them before it starts the
// volume's apps.
//
// A drained machine with a broken link is isolated: the others refuse all of the swarm's traffic with it. So the swarm
// sees a machine that is off, which it copes with. It has no command for that.
package firewall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// Ruleset is the content of a table: Rules or Confinement.
type Ruleset interface {
	// name returns the family and the name of the table.
	name() string
	// script returns the input for nft that creates the table.
	script() string
}

// Rules say who may reach the swarm's ports, besides this machine itself.
type Rules struct {
	// Interface is the mesh's interface, and Prefix has its IPv4 addresses. Both are unset if there is no mesh.
	Interface string
	Prefix    netip.Prefix
	// Members are the addresses of machines that take part in the swarm outside of the mesh. They have no zones.
	Members []netip.Addr
	// Deposed are the addresses of machines whose containers must not talk to those of this machine. The swarm's
	// managers and the cluster's servers still reach them.
	Deposed []netip.Addr
	// Lost are the addresses of the deposed machines with which the cluster has no contact.
	Lost []netip.Addr
	// Isolated are the addresses of machines that must take no part in the swarm.
	Isolated []netip.Addr
	// ClosedUDP are ports that containers publish although they may not.
	ClosedUDP []uint16
	// Confinement may be nil. It takes effect only together with its own table.
	Confinement *Confinement
}

const (
	table      = "inet waypoint"
	nftTimeout = 10 * time.Second
)

func (Rules) name() string { return table }

func (r Rules) script() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table %s {\n", table)
	b.WriteString(addressSet("members4", "ipv4_addr", r.Members, netip.Addr.Is4))
	b.WriteString(addressSet("members6", "ipv6_addr", r.Members, netip.Addr.Is6))
	// Docker gives the packets of containers the address of this machine, which the other members trust. So the ports
	// of the members are closed to forwarded packets too.
	b.WriteString(`
	chain swarm {
		ip saddr @members4 accept
		ip6 saddr @members6 accept
		tcp dport { 2377, 7946 } counter drop
		udp dport { 4789, 7946 } counter drop
	}
	chain forward {
		type filter hook forward priority filter - 10; policy accept;
		ip daddr @members4 goto swarm
		ip6 daddr @members6 goto swarm
	}
`)
	trusted := `"lo"`
	if r.Interface != "" {
		trusted += fmt.Sprintf(", %q", r.Interface)
		// Linux accepts a packet for any of its addresses on any interface, and sends a packet by the default route
		// when the mesh's route is gone.
		fmt.Fprintf(&b, `
	chain prerouting {
		type filter hook prerouting priority raw - 10; policy accept;
		iifname { %[1]s } accept
		ip daddr %[2]s counter drop
		ip saddr %[2]s counter drop
	}
	chain output {
		type filter hook output priority filter - 10; policy accept;
		ip daddr %[2]s oifname != { %[1]s } counter drop
	}
`, trusted, r.Prefix)
	}
	fmt.Fprintf(&b, `
	chain input {
		type filter hook input priority filter - 10; policy accept;
		iifname { %s } accept
		goto swarm
	}
}
`, trusted)
	if len(r.Deposed) > 0 {
		b.WriteString(r.fence())
	}
	if len(r.Lost) > 0 {
		b.WriteString(r.refusal())
	}
	if len(r.Isolated) > 0 {
		b.WriteString(r.isolation())
	}
	if len(r.ClosedUDP) > 0 {
		b.WriteString(r.closedPorts())
	}
	if r.Confinement != nil {
		b.WriteString(r.Confinement.filter())
	}
	return b.String()
}

// fence adds the chains to the table that drop the overlay networks' packets from and to the deposed machines.
func (r Rules) fence() string {
	const chains = `
	chain deposed_input {
		type filter hook input priority filter - 20; policy accept;
		ip saddr @deposed4 udp dport 4789 counter drop
		ip6 saddr @deposed6 udp dport 4789 counter drop
	}
	chain deposed_output {
		type filter hook output priority filter - 20; policy accept;
		ip daddr @deposed4 udp dport 4789 counter drop
		ip6 daddr @deposed6 udp dport 4789 counter drop
	}
`
	sets := addressSet("deposed4", "ipv4_addr", r.Deposed, netip.Addr.Is4) +
		addressSet("deposed6", "ipv6_addr", r.Deposed, netip.Addr.Is6)
	return fmt.Sprintf("table %s {\n%s%s}\n", table, sets, chains)
}

// refusal adds the chain to the table that makes Docker's connections to the gossip of the lost machines fail at once.
// Before Docker starts the first container of an overlay network, it connects to all nodes of that network, and waits 10
// seconds for each one that its gossip has not given up yet. That would hold up the apps of a takeover.
func (r Rules) refusal() string {
	const chain = `
	chain lost_output {
		type filter hook output priority filter - 20; policy accept;
		ip daddr @lost4 tcp dport 7946 counter reject with tcp reset
		ip6 daddr @lost6 tcp dport 7946 counter reject with tcp reset
	}
`
	sets := addressSet("lost4", "ipv4_addr", r.Lost, netip.Addr.Is4) + addressSet("lost6", "ipv6_addr", r.Lost, netip.Addr.Is6)
	return fmt.Sprintf("table %s {\n%s%s}\n", table, sets, chain)
}

// isolation adds the chains to the table that refuse the swarm's traffic with the isolated machines.
func (r Rules) isolation() string {
	const chains = `
	chain isolated {
		tcp dport { 2377, 7946 } counter reject with tcp reset
		udp dport { 4789, 7946 } counter drop
	}
	chain isolated_input {
		type filter hook input priority filter - 20; policy accept;
		ip saddr @isolated4 goto isolated
		ip6 saddr @isolated6 goto isolated
	}
	chain isolated_output {
		type filter hook output priority filter - 20; policy accept;
		ip daddr @isolated4 goto isolated
		ip6 daddr @isolated6 goto isolated
	}
`
	sets := addressSet("isolated4", "ipv4_addr", r.Isolated, netip.Addr.Is4) +
		addressSet("isolated6", "ipv6_addr", r.Isolated, netip.Addr.Is6)
	return fmt.Sprintf("table %s {\n%s%s}\n", table, sets, chains)
}

// closedPorts adds the chain to the table that drops the packets of clients for the closed UDP ports. The chain runs
// after the kernel has found a packet's connection, and before Docker redirects the packet to a container.
func (r Rules) closedPorts() string {
	const chain = `table %s {
	chain closed_ports {
		type filter hook prerouting priority dstnat - 10; policy accept;
		udp dport { %s } fib daddr type local ct direction original counter drop
	}
}
`
	return fmt.Sprintf(chain, table, portList(r.ClosedUDP))
}

func portList(ports []uint16) string {
	texts := make([]string, len(ports))
	for i, port := range ports {
		texts[i] = strconv.Itoa(int(port))
	}
	return strings.Join(texts, ", ")
}

// addressSet declares a set with those of the addresses that belong to its family.
func addressSet(name, kind string, addrs []netip.Addr, belongs func(netip.Addr) bool) string {
	var texts []string
	for _, addr := range addrs {
		if belongs(addr) {
			texts = append(texts, addr.WithZone("").String())
		}
	}
	elements := ""
	if len(texts) > 0 {
		elements = "elements = { " + strings.Join(texts, ", ") + " };"
	}
	return fmt.Sprintf("\tset %s { type %s; %s }\n", name, kind, elements)
}

// Table is one table of this package on this machine. The zero value is ready for use by one goroutine at a time. The
// rules stay when the process ends.
type Table struct {
	script   string // what was applied last
	listing  string // what nft lists for that script
	isIntact bool   // nobody has changed the machine's rules since the table was last compared with the listing
}

// Apply makes the table have these rules. It runs nft only if the rules are new, or after a call of Doubt.
func (t *Table) Apply(ctx context.Context, rules Ruleset) error {
	name := rules.name()
	// The script is one transaction, so no packet sees half of it.
	script := deletion(name) + rules.script()
	if script != t.script {
		return t.replace(ctx, name, script)
	}
	if t.isIntact {
		return nil
	}
	listing, err := list(ctx, name)
	if err != nil || listing != t.listing {
		return t.replace(ctx, name, script)
	}
	t.isIntact = true
	return nil
}

// deletion returns the input for nft that deletes a table. A missing table would be an error, so it is added first.
func deletion(name string) string { return fmt.Sprintf("add table %[1]s\ndelete table %[1]s\n", name) }

// replace runs a script, and notes how nft lists the result. Somebody may change the table between these two steps, so
// a listing counts only once it has come up twice.
func (t *Table) replace(ctx context.Context, name, script string) error {
	const tries = 4
	t.script = ""
	for range tries {
		if _, err := nft(ctx, script, "-f", "-"); err != nil {
			return fmt.Errorf("write the nftables table %q: %w", name, err)
		}
		listing, err := list(ctx, name)
		if err == nil && listing == t.listing {
			t.script = script
			t.isIntact = true
			return nil
		}
		t.listing = listing
	}
	return fmt.Errorf("the nftables table %q does not stay as it was written: find the program that changes it", name)
}

// Doubt makes the next call of Apply check whether somebody has changed or deleted the table.
func (t *Table) Doubt() { t.isIntact = false }

// list returns the table without the values of its counters.
func list(ctx context.Context, name string) (string, error) {
	return nft(ctx, "", "--stateless", "--numeric", "list table "+name)
}

func nft(ctx context.Context, input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, "nft", args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &complaint
	output, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return "", errors.New(`the program nft is missing: install the package "nftables"`)
	}
	if err != nil {
		firstLine, _, _ := strings.Cut(complaint.String(), "\n")
		return "", fmt.Errorf("nft: %w: %s", err, firstLine)
	}
	return string(output), nil
}
