package setup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"waypoint/errs"
)

// meshInterface is the network interface that the machine service creates.
const meshInterface = "waypoint0"

// finalRefusal matches a rule of iptables that refuses all packets.
var finalRefusal = regexp.MustCompile(`^-A INPUT (-m comment --comment ("[^"]*"|\S+) )?-j (DROP|REJECT)\b`)

// rule lets a port be reached from an address, or from everywhere if that is invalid.
type rule struct {
	port port
	from netip.Addr
}

// firewallRules returns what the firewall of a machine must allow. Only a new server is opened to everybody. The other
// machines get the ports of the cluster.
func (p *Plan) firewallRules(s *survey, m *Machine) (rules []rule) {
	var sources []netip.Addr
	for _, other := range p.Machines {
		sources = append(sources, other.Addr)
	}
	for _, other := range slices.Concat(s.others(), s.leaving()) {
		sources = append(sources, parseAddr(other.GetMachine().GetAddr()))
	}
	sources = filter(sources, func(addr netip.Addr) bool { return addr.IsValid() && addr != m.Addr })
	for _, needed := range slices.Concat(m.serverPorts(), p.meshPorts(), p.swarmPorts(), []port{copiesPort()}) {
		isServers := slices.Contains(m.serverPorts(), needed)
		switch {
		case isServers && m.firstStart != "" && needed.purpose != "gossip":
			rules = append(rules, rule{port: needed})
		case needed.dialed:
			for _, source := range sources {
				rules = append(rules, rule{needed, source})
			}
		}
	}
	return rules
}

// firewallCommands returns the commands that add rules to ufw or firewalld. They may be repeated.
func firewallCommands(firewall string, rules []rule, mesh bool) (commands [][]string) {
	if firewall == "ufw" {
		for _, r := range rules {
			from := "any"
			if r.from.IsValid() {
				from = r.from.String()
			}
			commands = append(commands, []string{"ufw", "allow", "proto", r.port.network, "from", from,
				"to", "any", "port", strconv.Itoa(r.port.number), "comment", "Waypoint"})
		}
		if mesh {
			commands = append(commands, []string{"ufw", "allow", "in", "on", meshInterface, "comment", "Waypoint"})
		}
		return commands
	}
	var ports, rich []string
	for _, r := range rules {
		family := "ipv4"
		if r.from.Is6() {
			family = "ipv6"
		}
		if !r.from.IsValid() {
			ports = append(ports, "--add-port="+r.port.String())
			continue
		}
		rich = append(rich, fmt.Sprintf(
			"--add-rich-rule=rule family=%s source address=%s port port=%d protocol=%s accept",
			family, r.from, r.port.number, r.port.network))
	}
	changes := [][]string{ports, rich}
	if mesh {
		changes = append(changes, []string{"--zone=trusted", "--change-interface=" + meshInterface})
	}
	// Each change is made twice, because reloading the saved rules would drop the operator's temporary ones.
	for _, change := range filter(changes, func(change []string) bool { return len(change) > 0 }) {
		commands = append(commands,
			slices.Concat([]string{"firewall-cmd", "--permanent"}, change),
			slices.Concat([]string{"firewall-cmd"}, change))
	}
	return commands
}

// networkSteps are the steps of Apply that change the machines' firewalls and public addresses.
type networkSteps struct{ setup *Setup }

// openFirewalls opens ufw and firewalld for the cluster, and then checks what these had hidden from the look.
func (n networkSteps) openFirewalls(ctx context.Context) error {
	s := n.setup
	machines := filter(s.Plan.Machines, func(m *Machine) bool { return s.Plan.addsTo(s.survey, m) })
	for _, f := range s.survey.peers {
		row := s.survey.cluster.machine(f.Name)
		peer := &Machine{Name: f.Name, Server: row.GetServer(), Addr: parseAddr(row.GetAddr()), facts: f}
		machines = append(machines, peer)
	}
	machines = filter(machines, func(m *Machine) bool { return m.facts.platform.firewall != "" })
	if len(machines) == 0 {
		return nil
	}
	err := onEach(machines, func(m *Machine) error {
		firewall := m.facts.platform.firewall
		s.options.Progress(m.Name, "opening ports in "+firewall)
		var commands []string
		for _, command := range firewallCommands(firewall, s.Plan.firewallRules(s.survey, m), s.Plan.mesh()) {
			commands = append(commands, strings.Join(command, "\n"))
		}
		return s.run(ctx, m.facts, "open ports in "+firewall, "run-each.sh", commands...)
	})
	if err != nil {
		return err
	}
	for _, m := range s.Plan.Machines {
		m.candidates = []netip.Addr{m.Addr}
	}
	var failures []error
	for _, problem := range append(s.probePorts(ctx), checkNetwork(s.survey, s.Plan, true)...) {
		failures = append(failures, errs.New(errs.Unavailable, "%s: %s", problem.Machine, problem.Text))
	}
	if s.Plan.RoundTripMillis == 0 {
		shown := len(s.Plan.Notes)
		s.Plan.chooseProfile(s.survey)
		for _, note := range s.Plan.Notes[shown:] {
			s.options.Progress("", note)
		}
	}
	return errors.Join(failures...)
}

// rejectsMesh reports whether the lines of "iptables -S INPUT" refuse all that they do not name, as those of Oracle
// Cloud's images do, and do not name the mesh before that.
func rejectsMesh(rules []string) bool {
	for _, line := range rules {
		switch {
		case strings.Contains(line, " -i "+meshInterface+" "):
			return false
		case finalRefusal.MatchString(line):
			return true
		}
	}
	return slices.Contains(rules, "-P INPUT DROP")
}

// allowsMesh reports whether the plan adds a rule for the mesh to a machine's own rules of iptables.
func (p *Plan) allowsMesh(m *Machine) bool {
	return p.mesh() && m.facts.platform.rejectsMesh && m.facts.platform.firewall == ""
}

// allowMesh adds those rules. It opens no port to strangers: that is left to the admin who keeps the other rules.
func (n networkSteps) allowMesh(ctx context.Context) error {
	s := n.setup
	return onEach(filter(s.Plan.Machines, s.Plan.allowsMesh), func(m *Machine) error {
		s.options.Progress(m.Name, "allowing the private network in iptables")
		return s.run(ctx, m.facts, "allow "+meshInterface+" in iptables", "allow-mesh.sh",
			meshInterface, m.facts.platform.savedRules)
	})
}
