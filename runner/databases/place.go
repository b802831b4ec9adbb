package databases

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
)

// fullMembers is how many members a database needs to survive the loss of one.
const fullMembers = 3

// place returns where the members are to be. They stay where they are, also while their machines are down. One whose machine
// has left the swarm moves to a free one, and there are three as soon as there are machines for them, unless wanted is 1.
func (t *target) place(old *databasepb.Placement, wanted int) (*databasepb.Placement, error) {
	p := &databasepb.Placement{Swarm: t.site.Swarm, ProxyIp: old.GetProxyIp()}
	free := slices.DeleteFunc(slices.Clone(t.site.Machines), func(m containers.Machine) bool { return !m.Ready })
	var lost []*databasepb.Member
	for _, m := range old.GetMembers() {
		m = proto.CloneOf(m)
		p.Members = append(p.Members, m)
		if at, found := t.machineOf(m, old); found {
			m.Machine, m.Host = at.ID, at.Host
			free = slices.DeleteFunc(free, func(other containers.Machine) bool { return other.ID == at.ID })
		} else {
			lost = append(lost, m)
		}
	}
	switch n := len(p.Members); {
	case n > 0 && len(lost) == n:
		return nil, errs.New(errs.Conflict, "its data is on %s, which is not in the swarm: let that machine join again, or use \"waypoint database restore\"", lost[0].GetHost())
	case wanted == 1 && n > 1:
		return nil, errs.New(errs.Invalid, "it has %d members, which cannot become fewer: restore it under another name, or remove members = 1", n)
	case wanted == fullMembers && n < wanted && n+len(free) < wanted:
		return nil, errs.New(errs.Invalid, "%d members need as many machines in a swarm, and %d are ready: run \"waypoint runner agent -swarm\" on each", wanted, n+len(free))
	case n == 0 && len(free) == 0:
		return nil, errs.New(errs.Unavailable, "no machine of the swarm takes tasks: see \"docker node ls\"")
	}
	for _, m := range lost[:min(len(lost), len(free))] {
		t.printf("%s moves from %s, which has left the swarm, to %s", m.GetName(), m.GetHost(), free[0].Host)
		m.Machine, m.Host, free = free[0].ID, free[0].Host, free[1:]
	}
	count := max(1, len(p.Members))
	if wanted != 1 && len(p.Members)+len(free) >= fullMembers {
		count = fullMembers
	}
	for ; len(p.Members) < count; free = free[1:] {
		p.Members = append(p.Members, &databasepb.Member{Name: t.memberName(len(p.Members)), Machine: free[0].ID, Host: free[0].Host})
	}
	return p, chooseNetwork(t, p, old)
}

// sameMembers returns the number of members that place is to keep for a database without a block, or for its copy.
func sameMembers(t *target) int {
	if len(t.db.GetSpec().GetPlacement().GetMembers()) == 1 {
		return 1
	}
	return 0
}

// memberName returns the name of the member at an index.
func (t *target) memberName(i int) string { return fmt.Sprintf("%s-%d", t.db.FirstName(), i+1) }

// machineOf returns the machine of a member. One that has joined the swarm again has another ID and the same name.
func (t *target) machineOf(m *databasepb.Member, old *databasepb.Placement) (containers.Machine, bool) {
	if old.GetSwarm() == "" { // see checkReach
		return t.site.Machines[0], true
	}
	for _, fits := range []func(containers.Machine) bool{
		func(at containers.Machine) bool { return at.ID == m.GetMachine() && at.Ready },
		func(at containers.Machine) bool { return at.Host == m.GetHost() && at.Ready && !hasMember(old, at) },
		func(at containers.Machine) bool { return at.ID == m.GetMachine() },
	} {
		if at := slices.IndexFunc(t.site.Machines, fits); at >= 0 {
			return t.site.Machines[at], true
		}
	}
	return containers.Machine{}, false
}

func hasMember(p *databasepb.Placement, at containers.Machine) bool {
	return slices.ContainsFunc(p.GetMembers(), func(m *databasepb.Member) bool { return m.GetMachine() == at.ID })
}

// chooseNetwork decides as the platform "docker" does for apps: with servers on loopback addresses, containers use the
// network of their machine.
func chooseNetwork(t *target, p, old *databasepb.Placement) error {
	loopback := (&plugin.Entrypoint{ServerAddrs: t.Servers}).Loopback()
	if p.GetSwarm() != "" {
		if loopback {
			return errs.New(errs.Invalid, "the servers have only loopback addresses, which the containers of a swarm cannot reach: start them with -addr=ADDRESS:9701")
		}
		return nil
	}
	p.RunnerHost = t.Host
	if !loopback {
		return nil
	}
	p.HostPort = old.GetHostPort()
	// Below the ports that entrypoints and the kernel choose.
	for try := 0; p.HostPort == 0 && try < 100; try++ {
		if port := 10000 + 2*rand.N(5000); isFree(port) && isFree(port+1) {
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
