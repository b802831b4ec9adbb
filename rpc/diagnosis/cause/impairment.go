package cause

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

// fault is what users read about an impairment.
type fault struct {
	title, remedy string
	command       string // to run on the machine; it may be empty
}

func faultOf(name string, impairment *machinepb.Impairment) fault {
	ends := nameEnds(name, impairment.GetPeers())
	switch impairment.GetCause() {
	case machinepb.Impairment_CAUSE_LINK:
		return fault{title: ends + " cannot reach each other",
			remedy: "Check the network and the firewalls between them, also for port 9707/tcp."}
	case machinepb.Impairment_CAUSE_LARGE_PACKETS:
		return fault{title: ends + " cannot exchange large packets",
			remedy: "Check the MTU of their interfaces, and of the network between them."}
	case machinepb.Impairment_CAUSE_MESH:
		return fault{title: ends + " cannot reach each other through the mesh",
			remedy: `Check that their firewalls allow the mesh's UDP port, which "waypoint machine settings" shows.`}
	case machinepb.Impairment_CAUSE_CONNECTIONS:
		return fault{ends + " cannot open new connections to each other",
			"Check the firewalls, and whether the table of tracked connections is full.",
			"sysctl net.netfilter.nf_conntrack_count net.netfilter.nf_conntrack_max"}
	case machinepb.Impairment_CAUSE_PROCESSES:
		return fault{"Machine " + name + " can start no more processes", "End the program that has taken them all.",
			"systemd-cgtop --iterations=1 -t"}
	case machinepb.Impairment_CAUSE_MEMORY:
		return fault{"Machine " + name + " has run out of memory", "End the program that has taken it.",
			"systemd-cgtop --iterations=1 -m"}
	case machinepb.Impairment_CAUSE_EGRESS:
		return fault{"The containers on " + name + " reach nothing outside",
			"Check its firewall, and restart Docker, which then sets up its rules and the forwarding again.",
			"sudo systemctl restart docker"}
	case machinepb.Impairment_CAUSE_SERVICE:
		return fault{"The machine service does not answer on " + name, "Find out why, and restart it.",
			"sudo systemctl status waypoint-machine"}
	case machinepb.Impairment_CAUSE_DOCKER_STOPPED:
		return fault{"Docker does not run on " + name, "Find out why, and start it.", "sudo journalctl -e -u docker"}
	case machinepb.Impairment_CAUSE_DOCKER_HANGS:
		return fault{"Docker hangs on " + name, "Restart it.", "sudo systemctl restart docker"}
	case machinepb.Impairment_CAUSE_DISK_STALLS:
		return fault{"A disk of " + name + " finishes no writes", "Look for errors of the disk.", "sudo journalctl -e -k"}
	case machinepb.Impairment_CAUSE_DISK_READ_ONLY:
		return fault{"A disk of " + name + " is read-only", "Look for errors of the disk.", "sudo journalctl -e -k"}
	case machinepb.Impairment_CAUSE_SWARM:
		return fault{"The swarm has lost contact with Docker on " + name,
			"If that lasts, check that the machines reach each other at port 2377/tcp.", "sudo journalctl -e -u docker"}
	}
	return fault{title: "Machine " + name + " is impaired", remedy: "Upgrade this server to learn why."}
}

// nameEnds returns the subject of a sentence about the links of a machine.
func nameEnds(name string, peers []string) string {
	if len(peers) == 1 {
		return "Machines " + strings.Join(slices.Sorted(slices.Values([]string{name, peers[0]})), " and ")
	}

	const most = 4
	if len(peers) > most {
		return fmt.Sprintf("Machine %s and %d others", name, len(peers))
	}
	return fmt.Sprintf("Machine %s and its peers %s", name, strings.Join(peers, ", "))
}

// isSlowness reports whether a lack of memory can be behind a cause. Such a machine may be too slow to report that itself.
func isSlowness(cause machinepb.Impairment_Cause) bool {
	return slices.Contains([]machinepb.Impairment_Cause{
		machinepb.Impairment_CAUSE_SERVICE, machinepb.Impairment_CAUSE_DOCKER_HANGS, machinepb.Impairment_CAUSE_SWARM,
	}, cause)
}

func describeImpairment(m *inventory.Machine) *deploymentpb.Cause {
	impairment := m.Row.GetImpairment()
	if m.Row.GetFacts().LacksMemory() && isSlowness(impairment.GetCause()) {
		impairment = &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_MEMORY}
	}

	f := faultOf(m.Name, impairment)
	var action string
	switch {
	case m.Row.GetDrain().IsAutomatic():
		action = fmt.Sprintf("Machine %s is drained until it is healthy again.", m.Name)
	case m.Drained():
		action = fmt.Sprintf("Machine %s is drained.", m.Name)
	case m.DrainObstacle != "":
		action = fmt.Sprintf("Machine %s keeps its work, because %s.", m.Name, m.DrainObstacle)
	default:
		action = fmt.Sprintf("If this lasts, machine %s will be drained.", m.Name)
	}

	cause := &deploymentpb.Cause{
		Kind:   deploymentpb.CauseMachineImpaired,
		Since:  m.Row.GetImpairment().GetSince(),
		Title:  f.title + ".",
		Remedy: f.remedy + " " + action,
		Advice: &deploymentpb.Advice{Note: f.remedy + " " + action},
	}
	if f.command != "" {
		cause.Remedy = fmt.Sprintf(`%s On %s, run "%s". %s`, f.remedy, m.Name, f.command, action)
		cause.Advice.Machine = m.Name
		cause.Advice.Command = f.command
	}
	return cause
}

// describeProbation describes a machine that is healthy again, but still drained.
func describeProbation(m *inventory.Machine, now time.Time) *deploymentpb.Cause {
	left := max(m.Row.GetRecoveredAt().AsTime().Add(state.Probation(m.Row)).Sub(now), time.Second)
	wait := fmt.Sprintf("If it stays healthy, it gets its work back in %s.", amount.Span(left))
	return &deploymentpb.Cause{
		Kind:    deploymentpb.CauseMachineDrained,
		Since:   m.Row.GetDrain().GetStartedAt(),
		Planned: true,
		Title:   "Machine " + m.Name + " has recovered from a fault.",
		Remedy:  fmt.Sprintf(`%s "waypoint machine resume %s" does not wait.`, wait, m.Name),
		Advice:  adviseResuming(wait),
	}
}
