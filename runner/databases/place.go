package databases

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
)

// place returns where the members are to be. They stay where they are, also while their machines are down. A member
// whose machine has left the swarm moves to a free machine. The database gets three members as soon as there are
// machines for them, unless wanted is 1. If wanted is 0, the block does not say how many members there are.
func (t *target) place(old *databasepb.Placement, wanted int) (*databasepb.Placement, error) {
	p := &databasepb.Placement{Swarm: t.pool.Swarm, ProxyIp: old.GetProxyIp()}
	free := slices.DeleteFunc(slices.Clone(t.pool.Machines), func(m containers.Machine) bool { return !m.Ready })
	var lost []*databasepb.Member
	for _, m := range old.GetMembers() {
		m = proto.CloneOf(m)
		p.Members = append(p.Members, m)
		machine, found := t.machineOf(m, old)
		if !found {
			lost = append(lost, m)
			continue
		}
		m.Machine = machine.ID
		m.Host = machine.Host
		free = slices.DeleteFunc(free, func(other containers.Machine) bool { return other.ID == machine.ID })
	}
	existing := len(p.Members)
	possible := existing + len(free)
	switch {
	case existing > 0 && len(lost) == existing:
		return nil, errDataIsGone(lost[0])
	case wanted == 1 && existing > 1:
		return nil, errs.New(errs.Invalid, "it has %d members, which cannot become fewer: "+
			"restore it under another name, or remove members = 1", existing)
	case wanted == database.FullMembers && possible < wanted:
		return nil, errs.New(errs.Invalid, "%d members need as many machines in a swarm, and %d are ready: "+
			`run "waypoint runner agent -swarm" on each`, wanted, possible)
	case possible == 0:
		return nil, errs.New(errs.Unavailable, `no machine of the swarm takes tasks: see "docker node ls"`)
	}
	for _, m := range lost[:min(len(lost), len(free))] {
		t.printf("%s moves from %s, which has left the swarm, to %s", m.GetName(), m.GetHost(), free[0].Host)
		m.Machine = free[0].ID
		m.Host = free[0].Host
		free = free[1:]
	}
	count := max(1, existing)
	if wanted != 1 && existing+len(free) >= database.FullMembers {
		count = database.FullMembers
	}
	for len(p.Members) < count {
		added := &databasepb.Member{Name: t.unusedName(p), Machine: free[0].ID, Host: free[0].Host}
		p.Members = append(p.Members, added)
		free = free[1:]
	}
	slices.SortStableFunc(p.Members, func(a, b *databasepb.Member) int { return strings.Compare(a.Name, b.Name) })
	return p, t.chooseNetwork(p, old)
}

// placeBeside gives a new database as many members as the one that it is to replace. If too few machines are ready for
// that, it counts on those of the other database that are down.
func (t *target) placeBeside(other *target) error {
	p, err := t.place(nil, other.membersToKeep())
	if err != nil {
		return err
	}
	old := other.db.GetSpec().GetPlacement()
	machines := slices.DeleteFunc(slices.Clone(t.pool.Machines), func(m containers.Machine) bool { return !m.Ready })
	for _, m := range old.GetMembers() {
		if machine, found := t.machineOf(m, old); found {
			machines = append(machines, machine)
		}
	}
	for _, machine := range machines {
		if len(p.Members) < len(old.GetMembers()) && !hasMember(p, machine) {
			p.Members = append(p.Members, &databasepb.Member{Name: t.unusedName(p), Machine: machine.ID, Host: machine.Host})
		}
	}
	t.db.Spec.Placement = p
	return nil
}

// errDataIsGone is the error for a database all of whose members were on machines that have left the swarm.
func errDataIsGone(m *databasepb.Member) error {
	return errs.New(errs.Conflict, "its data is on %s, which is not in the swarm: "+
		`let that machine join again, or use "waypoint restore -newest -as=COPY DATABASE"`, m.GetHost())
}

// membersToKeep returns the argument "wanted" of place for a database without a block, or for its copy.
func (t *target) membersToKeep() int {
	if len(t.db.GetSpec().GetPlacement().GetMembers()) == 1 {
		return 1
	}
	return 0
}

// memberName returns the name of the member at an index.
func (t *target) memberName(i int) string { return fmt.Sprintf("%s-%d", t.db.FirstName(), i+1) }

// unusedName returns the first name that no member has. A repair may have dropped any of the members.
func (t *target) unusedName(p *databasepb.Placement) string {
	i := 0
	for hasName(p, t.memberName(i)) {
		i++
	}
	return t.memberName(i)
}

func hasName(p *databasepb.Placement, name string) bool {
	return slices.ContainsFunc(p.GetMembers(), func(m *databasepb.Member) bool { return m.GetName() == name })
}

// machineOf returns the machine of a member. A machine that has joined the swarm again has another ID and the same
// name.
func (t *target) machineOf(m *databasepb.Member, old *databasepb.Placement) (containers.Machine, bool) {
	if old.GetSwarm() == "" { // checkReach has made sure that the member is on this runner's machine
		return t.pool.Machines[0], true
	}
	// The first of these rules that fits any machine decides.
	for _, fits := range []func(containers.Machine) bool{
		func(at containers.Machine) bool { return at.ID == m.GetMachine() && at.Ready },
		func(at containers.Machine) bool { return at.Host == m.GetHost() && at.Ready && !hasMember(old, at) },
		func(at containers.Machine) bool { return at.ID == m.GetMachine() },
	} {
		if i := slices.IndexFunc(t.pool.Machines, fits); i >= 0 {
			return t.pool.Machines[i], true
		}
	}
	return containers.Machine{}, false
}

func hasMember(p *databasepb.Placement, at containers.Machine) bool {
	return slices.ContainsFunc(p.GetMembers(), func(m *databasepb.Member) bool { return m.GetMachine() == at.ID })
}

// chooseNetwork decides as the platform "docker" does for apps: with servers on loopback addresses, containers use the
// network of their machine.
func (t *target) chooseNetwork(p, old *databasepb.Placement) error {
	loopback := (&plugin.Entrypoint{ServerAddrs: t.Servers}).Loopback()
	if p.GetSwarm() != "" {
		if loopback {
			return errs.New(errs.Invalid, "the servers have only loopback addresses, "+
				"which the containers of a swarm cannot reach: start them with -addr=ADDRESS:9701")
		}
		return nil
	}
	p.RunnerHost = t.Host
	if !loopback {
		return nil
	}
	p.HostPort = old.GetHostPort()
	// The range is below the ports that entrypoints and the kernel choose. A member needs two adjacent ports.
	for try := 0; p.HostPort == 0 && try < 100; try++ {
		port := 10000 + 2*rand.N(5000)
		if isFree(port) && isFree(port+1) {
			p.HostPort = uint32(port)
		}
	}
	if p.HostPort == 0 {
		return errs.New(errs.Exhausted, "found no two free ports from 10000 to 19999 on this machine")
	}
	return nil
}

func isFree(port int) bool {
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	return err == nil && listener.Close() == nil
}
