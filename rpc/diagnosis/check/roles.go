package check

import (
	"fmt"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/rpc/diagnosis/inventory"
)

const addMachines = `add machines with "waypoint machine add" until there are three`

// where returns the machines that meet a condition.
func (k *checker) where(condition func(*inventory.Machine) bool) []*inventory.Machine {
	return slices.DeleteFunc(slices.Clone(k.Machines), func(m *inventory.Machine) bool { return !condition(m) })
}

// serverAvailable reports whether the others can count on a machine's server.
func serverAvailable(m *inventory.Machine) bool {
	return m.ServerResponds() && !m.Server.Health.GetBehind() && !m.Server.Drained && isInService(m)
}

// runnerAvailable reports whether the others can count on a machine's runner and its Docker engine.
func runnerAvailable(m *inventory.Machine) bool { return m.RunnerConnected() && isInService(m) }

func isInService(m *inventory.Machine) bool { return !m.Drained() && !m.Impaired() }

// group is the machines that share a role, such as the voting servers.
type group struct {
	machines  []*inventory.Machine
	available func(*inventory.Machine) bool
	absent    []string // the names of the machines that are down or drained
}

func (k *checker) newGroup(hasRole, available func(*inventory.Machine) bool) group {
	g := group{machines: k.where(hasRole), available: available}
	for _, m := range g.machines {
		if !available(m) {
			g.absent = append(g.absent, m.Name)
		}
	}
	return g
}

// without returns how many machines of the group are available if one of them goes off.
func (g group) without(m *inventory.Machine) int {
	left := len(g.machines) - len(g.absent)
	if g.available(m) {
		left--
	}
	return left
}

// remedy says which other machines of the group to bring back. If none is absent, it returns otherwise.
func (g group) remedy(m *inventory.Machine, otherwise string) string {
	others := slices.DeleteFunc(slices.Clone(g.absent), func(name string) bool { return name == m.Name })
	if len(others) == 0 {
		return otherwise
	}
	return fmt.Sprintf(`first bring back %s, which "waypoint machine list" shows as down or drained`,
		enumerate(others, "and"))
}

func (k *checker) checkServers() {
	voters := k.newGroup(func(m *inventory.Machine) bool { return m.Server != nil && m.Server.Voter }, serverAvailable)
	for _, m := range voters.machines {
		left := clusterpb.Quorum{Voters: len(voters.machines), Up: voters.without(m)}
		if left.Spare() >= 0 {
			continue
		}
		text := fmt.Sprintf("the servers lose their quorum (%d of %d left): nothing can be deployed or changed, "+
			"and PostgreSQL cannot fail over", left.Up, left.Voters)
		if len(k.where(standsBy)) > 0 {
			text = "the only server that votes stops: nothing is taken over, and changes and writes to volumes with " +
				`copies fail until it is back, or until "waypoint machine recover" and a new deployment`
		} else if left.Voters == 1 {
			text = "the only server stops, and with it the URLs of all apps"
		}
		k.addRoleOutage(m, outage(ServerQuorum, nil, text, voters.remedy(m, addMachines)))
	}
}

func standsBy(m *inventory.Machine) bool { return m.Server != nil && m.Server.StandsBy }

// addRoleOutage records that the cluster cannot do without a role of a machine. The first of two machines can be drained
// all the same: the second gets the vote and the apps, and only jobs wait.
func (k *checker) addRoleOutage(m *inventory.Machine, f *machinepb.Finding) {
	carriesOn := func(other *inventory.Machine) bool {
		return other != m && serverAvailable(other) && runnerAvailable(other)
	}
	if m.Server != nil && m.Server.PassesVote && slices.ContainsFunc(k.Machines, carriesOn) {
		f.BlocksDrain = false
	}
	k.add(m.Name, f)
}

func isManager(m *inventory.Machine) bool {
	return m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER
}

func (k *checker) checkManagers() {
	managers := k.newGroup(isManager, runnerAvailable)
	// The record has the managers whose runners are forgotten, and lacks those that were promoted a moment ago. A
	// runner that is not connected does not count by itself, because its engine may have been demoted since.
	connected := k.where(func(m *inventory.Machine) bool { return isManager(m) && m.RunnerConnected() })
	total := max(k.SwarmManagers, len(connected))
	otherwise := addMachines
	if total >= 3 {
		otherwise = `start the runners of all managers, or remove lost machines with "waypoint machine remove"`
	}
	for _, m := range managers.machines {
		left := managers.without(m)
		if total == 0 || left > total/2 {
			continue
		}
		text := fmt.Sprintf("the swarm's managers lose their quorum (%d of %d left): "+
			"containers cannot be deployed, moved or restarted", left, total)
		remedy := managers.remedy(m, otherwise)
		if total == 2 && standsBy(m) {
			remedy = managers.remedy(m, fmt.Sprintf(`run "docker node demote %s" on the other manager`, m.Name))
		}
		k.addRoleOutage(m, outage(ManagerQuorum, nil, text, remedy))
	}
}

// takesJobs reports whether a machine's runner takes the jobs that name no host.
func takesJobs(m *inventory.Machine) bool {
	return m.Runner != nil && (isManager(m) || m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
}

func (k *checker) checkRunners() {
	runners := k.newGroup(takesJobs, runnerAvailable)
	for _, m := range runners.machines {
		if m.RunnerConnected() && runners.without(m) == 0 {
			text := "the only runner that deploys stops, so jobs wait, such as deploys from Git"
			k.addRoleOutage(m, outage(OnlyRunner, nil, text, runners.remedy(m, addMachines)))
		}
	}
}

// checkURLServers checks that visitors find and reach another server. Which records DNS really has can only be seen
// from outside, so the command line adds that.
func (k *checker) checkURLServers() {
	servers := k.where(func(m *inventory.Machine) bool { return m.Server != nil })
	if k.Domain == "" || len(servers) < 2 { // The finding about the quorum says it all for a single server.
		return
	}
	servesURLs := func(m *inventory.Machine) bool { return m.Server != nil && m.Server.ServesURLs }
	servesDNS := func(m *inventory.Machine) bool { return m.Server != nil && m.Server.ServesDNS }
	k.checkLastServer(servesURLs, "the URLs of apps", "url_addr")
	k.checkLastServer(servesDNS, "DNS for "+k.Domain, "dns_addr")
	if !slices.ContainsFunc(servers, func(m *inventory.Machine) bool { return servesDNS(m) || m.Server.UpdatesDNS }) {
		text := fmt.Sprintf("the servers are not the name servers of %s: unless a load balancer is in front of them, "+
			"visitors wait for a machine that is off", k.Domain)
		remedy := `set dns_addr on all servers, and create the records that "waypoint operator url check" lists`
		k.addGeneral(note(FixedDNS, nil, text, remedy))
	}
}

// checkLastServer finds the last available server that serves something, which a setting turns on.
func (k *checker) checkLastServer(serves func(*inventory.Machine) bool, what, setting string) {
	servers := k.newGroup(serves, serverAvailable)
	for _, m := range servers.machines {
		if m.ServerResponds() && servers.without(m) == 0 {
			remedy := servers.remedy(m, "set "+setting+" on the other servers")
			k.add(m.Name, outage(OnlyURLServer, nil, "no other server serves "+what, remedy))
		}
	}
}
