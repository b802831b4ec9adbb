package databases

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
)

// place returns where the members are to be. They stay where they are, also while their machines are down. A member
// whose machine has left the swarm moves to a free machine. The database gets three members as soon as there are
// machines for them, unless wanted is 1. If wanted is 0, the block does not say how many members there are.
//
// Only a new database gets a fourth member here. No deployment should wait until a repair has copied the data to one.
func (t *target) place(old *databasepb.Placement, wanted int) (*databasepb.Placement, error) {
	p := &databasepb.Placement{Swarm: t.pool.Swarm, ProxyIp: old.GetProxyIp(), Vacated: old.GetVacated()}
	free := t.usableMachines()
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
		t.rank(free, p)
		t.printf("%s moves from %s, which has left the swarm, to %s", m.GetName(), m.GetHost(), free[0].Host)
		m.Machine = free[0].ID
		m.Host = free[0].Host
		free = free[1:]
	}

	count := max(1, existing)
	if wanted != 1 && existing+len(free) >= database.FullMembers {
		count = max(existing, database.FullMembers)
	}
	if wanted != 1 && existing == 0 && count > 1 {
		count = min(t.size(old), len(free))
	}
	for len(p.Members) < count {
		t.rank(free, p)
		t.addMember(p, free[0])
		free = free[1:]
	}
	p.SyncReplicas = syncReplicas(len(p.Members), t.size(old))
	return p, t.chooseNetwork(p, old)
}

// usableMachines returns the machines that can start a member now. The swarm takes longer than the cluster to miss one.
func (t *target) usableMachines() []containers.Machine {
	return slices.DeleteFunc(slices.Clone(t.pool.Machines), func(m containers.Machine) bool {
		return !m.Ready || t.hosts.Machine(m.Host).GetFailed()
	})
}

// size returns how many members the database should have if it has several, and had a placement before.
func (t *target) size(old *databasepb.Placement) int {
	spec := &databasepb.Spec{WantedMembers: new(t.db.GetSpec().GetWantedMembers()), Placement: old}
	return database.Size(spec, engines.TraitsOf(t.db), len(t.pool.Machines), int(t.hosts.GetToleratedFailures()))
}

// syncReplicas returns the field of a placement. The fourth member of a database of three is only a successor.
func syncReplicas(members, size int) uint32 {
	if min(members, size) < database.MembersForTwo {
		return 0
	}
	return 2
}

// rank sorts machines by how well they suit the next member of a placement. Of equals, the runner's own stays the first,
// because it has the image.
func (t *target) rank(machines []containers.Machine, p *databasepb.Placement) {
	inZone := map[string]int{}
	for _, m := range p.GetMembers() {
		if host := t.hosts.Machine(m.GetHost()); host.GetZone() != "" && !host.GetFailed() {
			inZone[host.GetZone()]++
		}
	}

	// The first member becomes the primary.
	primaryOnSpare := func(m containers.Machine) int {
		if len(p.GetMembers()) == 0 && strings.EqualFold(m.Host, t.spare) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(machines, func(a, b containers.Machine) int {
		hostA, hostB := t.hosts.Machine(a.Host), t.hosts.Machine(b.Host)
		return cmp.Or(
			cmp.Compare(primaryOnSpare(a), primaryOnSpare(b)),
			cmp.Compare(inZone[hostA.GetZone()], inZone[hostB.GetZone()]),
			cmp.Compare(hostA.GetMembers(), hostB.GetMembers()),
		)
	})
}

// addMember adds a member on a machine to a placement, whose members stay sorted.
func (t *target) addMember(p *databasepb.Placement, at containers.Machine) *databasepb.Member {
	added := &databasepb.Member{Name: t.unusedName(p), Machine: at.ID, Host: at.Host}
	p.Members = append(p.Members, added)
	slices.SortStableFunc(p.Members, func(a, b *databasepb.Member) int { return strings.Compare(a.Name, b.Name) })
	return added
}

// placeBeside gives a new database several members if the one that it is to replace has. If too few machines are ready
// for three, it counts on those of the other database that are down.
func (t *target) placeBeside(other *target) error {
	p, err := t.place(nil, other.membersToKeep())
	if err != nil {
		return err
	}
	old := other.db.GetSpec().GetPlacement()
	machines := t.usableMachines()
	for _, m := range old.GetMembers() {
		if machine, found := t.machineOf(m, old); found {
			machines = append(machines, machine)
		}
	}
	for _, machine := range machines {
		if len(p.Members) < min(len(old.GetMembers()), database.FullMembers) && !hasMember(p, machine) {
			t.addMember(p, machine)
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
