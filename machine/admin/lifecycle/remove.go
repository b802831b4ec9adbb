package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/machinepb"
	"waypoint/errs"
)

// boundApp is the kind of the findings about an app that only one machine can run.
const boundApp = "bound-app"

// TwoServers says in a plan what each loss costs a cluster in which one of two servers votes.
const TwoServers = `If the other machine is lost, the voter takes over by itself. If the voter is lost, writes and ` +
	`changes stop until it is back, or until "waypoint machine recover". "waypoint machine check" has the details.`

// RemovalRequest says which machine is to leave the cluster.
type RemovalRequest struct {
	Name string
	// Successor is the name of the machine that takes its place, if there is one.
	Successor string
	// Removed means that an earlier run has removed the machine. A machine that has its name now is the successor.
	Removed bool
	// Reachable means that ssh reaches this very machine, and not only another one at its address.
	Reachable bool
	// Force accepts the loss of data and of the quorum.
	Force bool
	Now   time.Time
}

// Removal is the plan for a machine that leaves the cluster.
type Removal struct {
	Summary
	// Alive means that the machine still runs. It is drained first, and its successor is added before that.
	Alive bool
	// Server is nil if the machine has no server, or none any more.
	Server *clusterpb.Node
	// Heir is the machine that gets the volumes, and that manages the swarm if no other machine does.
	Heir    string
	Moves   []Move
	Repairs []*databasepb.Status
	// Databases have one member, which moves to the successor.
	Databases []*databasepb.Database
	// MovesAddress means that the successor has the only server that stays, so that all visitors must be sent there.
	MovesAddress bool
}

// PlanRemoval plans the removal or the replacement of a machine. A refusal is errs.Conflict.
func PlanRemoval(c *Cluster, req RemovalRequest) (*Removal, error) {
	p := &Removal{Summary: newSummary(), Heir: cmp.Or(req.Successor, chooseHeir(c, req.Name))}
	if !req.Removed {
		status := c.Machine(req.Name)
		server := c.Member(status.GetMachine().GetServer())
		p.Server = server.GetNode()
		// The servers notice the loss of a server well before that of a runner.
		hasJustFailed := server != nil && !server.Responds() && !req.Reachable
		p.Alive = status.GetUp() && !hasJustFailed
		if err := p.checkMachine(c, req); err != nil {
			return nil, err
		}
	}
	data := departure{
		cluster: c, hosts: []string{req.Name}, alive: p.Alive, removed: req.Removed, to: p.Heir, now: req.Now,
		hasSuccessor: req.Successor != "",
	}
	switch {
	case p.Alive:
		p.addSuccessorStep(req)
		p.planAddress(c, req)
		p.Databases = data.planWholeDatabases(&p.Summary)
		p.step("Drain %s.", req.Name)
		p.Moves = data.planVolumes(&p.Summary)
		p.addRemovalStep(req)
	case req.Removed:
		p.addSuccessorStep(req)
		p.Moves = data.planVolumes(&p.Summary)
	default:
		p.addRemovalStep(req)
		p.addSuccessorStep(req)
		p.Moves = data.planVolumes(&p.Summary)
	}
	p.Repairs = data.planDatabases(&p.Summary)
	for _, status := range p.Repairs {
		p.step("Repair database %s: it gets another member if a machine is free.", path(status.GetDatabase().GetApp()))
		p.checkStaying(data, status)
	}
	if req.Removed {
		return p, nil
	}
	p.addDirectories(c, req.Name)
	if err := p.checkLosses(req); err != nil {
		return nil, err
	}
	// A successor may take over what the other machines cannot, so its drain is judged after it was added.
	blockers := c.Blockers(req.Name)
	if p.Alive && req.Successor == "" && !req.Force && len(blockers) > 0 {
		return nil, errs.New(errs.Conflict, "the other machines cannot carry the work of %s:\n  - %s\n"+
			"-force removes it anyway", req.Name, strings.Join(blockers, "\n  - "))
	}
	return p, nil
}

// chooseHeir returns the machine with the most free disk space among the others that take work, or "".
func chooseHeir(c *Cluster, leaving string) string {
	var best *machinepb.Machine
	for _, status := range c.Machines {
		m := status.GetMachine()
		if m.GetName() == leaving || m.GetDrain() != nil || c.Runner(m.GetName()) == nil {
			continue
		}
		if best == nil || m.GetFacts().GetDiskFreeBytes() > best.GetFacts().GetDiskFreeBytes() {
			best = m
		}
	}
	return best.GetName()
}

// checkMachine refuses a removal that cannot be done, or that leaves the servers without a quorum.
func (p *Removal) checkMachine(c *Cluster, req RemovalRequest) error {
	status := c.Machine(req.Name)
	switch {
	case p.Alive && !status.GetRegistered():
		return errs.New(errs.Conflict, `%s was set up by hand, so it cannot be drained: `+
			`adopt the machines with "waypoint machine init" first`, req.Name)
	case p.Alive && !req.Reachable:
		return errs.New(errs.Conflict, `%s runs, but ssh does not reach it: make "ssh %s" work. `+
			`If it has just gone off, try again in half a minute`, req.Name, status.GetMachine().GetSsh())
	case p.Alive && req.Successor == req.Name:
		return errs.New(errs.Conflict, `%s still runs, and the new machine has the same name: `+
			`give the new machine another host name, or run "waypoint machine remove %[1]s" first`, req.Name)
	case !p.Alive && c.HasSwarm() && c.Manager(req.Name) == nil:
		return errs.New(errs.Conflict, `no other machine manages the swarm: see "waypoint runner list". `+
			`If its managers are lost, follow "Lost machines" in "waypoint help machines" first`)
	case p.Server == nil:
		return nil
	}
	var left clusterpb.Quorum
	handsVoteOver := p.Alive && clusterpb.OnlyVoter(c.Members).GetNode().GetId() == p.Server.GetId()
	for _, m := range c.Members {
		if m.GetNode().GetId() != p.Server.GetId() {
			left.Count(m.Votes() || (handsVoteOver && m.Responds()), m.Responds())
		}
	}
	switch {
	case p.Alive && req.Successor != "": // The successor's server votes before this one leaves.
	case left.Voters == 0 && len(c.Members) > 1:
		return errs.New(errs.Conflict, `%s has the only server that votes, and no other one can take that over: `+
			`see "waypoint operator members"`, req.Name)
	case left.Voters == 0:
		return errs.New(errs.Conflict, `%s has the only server: add another machine first, or use `+
			`"waypoint machine replace"`, req.Name)
	case left.Spare() < 0 && !req.Force:
		return errs.New(errs.Conflict, "without %s, the servers have no quorum (%d of %d are up, %d needed): "+
			"start the others, or remove those that are lost first. -force removes it anyway",
			req.Name, left.Up, left.Voters, left.Needed())
	case len(c.Members) == 3 && req.Successor == "" && status.GetRegistered():
		p.note("With fewer than three servers, only one votes. %s", TwoServers)
	case left.Voters < 3 && req.Successor == "":
		p.note(`With fewer than three servers, the cluster stops when one of them fails: see "waypoint machine add".`)
	}
	return nil
}

func (p *Removal) addSuccessorStep(req RemovalRequest) {
	if req.Successor != "" {
		p.step("Set up %s.", req.Successor)
	}
}

// planAddress sets MovesAddress. The successor may have joined in an earlier run.
func (p *Removal) planAddress(c *Cluster, req RemovalRequest) {
	successor := cmp.Or(c.Machine(req.Successor).GetMachine().GetServer(), req.Successor)
	isThird := func(m *clusterpb.Member) bool { return m.GetNode() != p.Server && m.GetNode().GetName() != successor }
	p.MovesAddress = req.Successor != "" && p.Server != nil && !slices.ContainsFunc(c.Members, isThird)
	if p.MovesAddress {
		p.step("Let you point your DNS records to %s, while both machines serve all sites.", req.Successor)
	}
}

func (p *Removal) addRemovalStep(req RemovalRequest) {
	from := "the swarm and the private network"
	if p.Server != nil {
		from = "the servers, " + from
	}
	p.step("Remove %s from %s, and revoke its tokens.", req.Name, from)
	if req.Reachable {
		p.step("Stop and disable the services on %s. Its data stays on its disk.", req.Name)
	} else {
		p.note("Make sure that the old %s stays off. It cannot come back as it is.", req.Name)
	}
}

// checkStaying adds a loss if none of the members that a database keeps is known to have its data.
func (p *Removal) checkStaying(data departure, status *databasepb.Status) {
	serves := func(m *databasepb.MemberStatus) bool { return m.GetRole() != databasepb.Role_ROLE_UNSPECIFIED }
	leavesData := slices.ContainsFunc(status.GetMembers(), serves) || !data.alive && !data.removed
	if !leavesData || slices.ContainsFunc(data.staying(status), serves) {
		return
	}
	name := path(status.GetDatabase().GetApp())
	p.Losses = append(p.Losses, Loss{
		Text:  "perhaps the newest writes to database " + name + ", of which no other member serves",
		Avoid: `wait until "waypoint database status" shows another member that serves`,
	})
}

// addDirectories adds the losses of the apps that write to directories of the machine, which have no backups.
func (s *Summary) addDirectories(c *Cluster, name string) {
	for _, finding := range c.findings(name) {
		if finding.GetKind() != boundApp {
			continue
		}
		app := "app " + path(finding.GetApp())
		storage := c.storage(finding.GetApp())
		if len(storage.GetShared()) == 0 {
			s.note("The %s runs only on %s. Deploy it again afterward.", app, name)
		}
		for _, shared := range storage.GetShared() {
			if strings.HasPrefix(shared, "directory ") {
				s.Losses = append(s.Losses, Loss{
					Text:  fmt.Sprintf("the %s of %s", shared, app),
					Avoid: "copy it to another machine, and deploy the app there",
				})
			}
		}
	}
}

// Blockers returns what a drain of the machine would interrupt, apart from the apps whose volumes move.
func (c *Cluster) Blockers(name string) []string {
	if c.IsDrained(name) {
		return nil
	}
	var texts []string
	for _, finding := range c.findings(name) {
		hasVolumes := len(c.storage(finding.GetApp()).GetVolumes()) > 0
		aboutVolume := finding.GetKind() == "volume" || finding.GetKind() == boundApp && hasVolumes
		if finding.GetBlocksDrain() && !aboutVolume {
			texts = append(texts, finding.GetText()+"; "+finding.GetRemedy())
		}
	}
	return texts
}

// checkLosses refuses to lose data that may still be saved. Only the replacement of a machine that is off takes the
// machine for lost.
func (p *Removal) checkLosses(req RemovalRequest) error {
	isGone := req.Successor != "" && !p.Alive && !req.Reachable
	if len(p.Losses) == 0 || req.Force || isGone {
		return nil
	}
	var text strings.Builder
	for _, loss := range p.Losses {
		text.WriteString("\n  - " + loss.Text)
		if loss.Avoid != "" {
			text.WriteString("; to keep that, " + loss.Avoid)
		}
	}
	advice := "If it is gone for good, -force goes on without that"
	switch {
	case p.Alive:
		advice = "-force goes on without that, and leaves it on the machine's disk"
	case req.Reachable:
		advice = "The machine is on: start its server and its runner, so that its data can be moved. " +
			"-force goes on without that"
	}
	return errs.New(errs.Conflict, "%s has the only copy of data. The cluster would lose:%s\n%s",
		req.Name, text.String(), advice)
}
