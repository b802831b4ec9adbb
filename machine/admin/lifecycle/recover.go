package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/errs"
)

// RestoreAdvice ends an error about a machine that has no server to recover.
const RestoreAdvice = `If none is left, bring the cluster back on empty machines with its recovery file: ` +
	`run "waypoint machine init -restore=FILE USER@HOST..." (see "waypoint help topics restore")`

// RecoveryRequest says which machine is left.
type RecoveryRequest struct {
	Remaining string
	// Reachable are the other machines that ssh reaches.
	Reachable []string
	// Quorum means that the servers confirm changes.
	Quorum bool
	// Begun are the machines that an earlier run has given up. It is empty if no recovery is unfinished.
	Begun []string
	Now   time.Time
}

// Recovery is the plan for a cluster that has lost all servers but one.
type Recovery struct {
	Summary
	// Lost are the names of the machines that are given up, sorted.
	Lost    []string
	Moves   []Move
	Repairs []*databasepb.Status
	// Restores are the databases that come back from the bucket.
	Restores []*databasepb.Database
	// OnlySites is true if the servers and the swarm have been recovered before.
	OnlySites bool
}

// NamesLossOf reports whether the plan tells the user that the volume or the database with an ID may lack writes.
func (p *Recovery) NamesLossOf(id string) bool {
	return slices.ContainsFunc(p.Losses, func(loss Loss) bool { return loss.dataID == id })
}

// PlanRecovery plans the recovery from what the remaining server knew last. A refusal is errs.Conflict.
func PlanRecovery(c *Cluster, req RecoveryRequest) (*Recovery, error) {
	isUnfinished := len(req.Begun) > 0 && len(c.Members) == 1
	if req.Quorum && !isUnfinished && c.awaitsRecovery() {
		p := &Recovery{Summary: newSummary(), OnlySites: true}
		p.planSites(departure{cluster: c, hosts: c.goneHosts(), recovers: true, to: req.Remaining, now: req.Now})
		return p, nil
	}
	if err := checkRecovery(c, req, isUnfinished); err != nil {
		return nil, err
	}
	p := &Recovery{Summary: newSummary(), Lost: slices.Clone(req.Begun)}
	if !req.Quorum {
		for _, status := range c.Machines {
			name := status.GetMachine().GetName()
			if name != req.Remaining && !slices.Contains(req.Reachable, name) {
				p.Lost = append(p.Lost, name)
			}
		}
	}
	slices.Sort(p.Lost)
	p.Lost = slices.Compact(p.Lost)
	lost := strings.Join(p.Lost, ", ")
	if !req.Quorum {
		p.step("Make the server on %s a cluster of its own.", req.Remaining)
		p.Losses = append(p.Losses, Loss{Text: "any change to its own state that had not reached " + req.Remaining})
		p.addLossOfStandby(c, req.Remaining)
	}
	if c.HasSwarm() {
		p.step("Make %s the only manager of the swarm, or of a new swarm if it is a worker.", req.Remaining)
	}
	p.step("Remove %s from the swarm and the private network, and revoke the tokens.", lost)
	p.planSites(departure{cluster: c, hosts: p.Lost, recovers: true, to: req.Remaining, stale: !req.Quorum, now: req.Now})
	for _, name := range p.Lost {
		p.addDirectories(c, name)
	}
	p.note("This cannot be undone. Keep %s switched off: lost servers could form a second cluster.", lost)
	return p, nil
}

// planSites adds the steps and the losses of volumes, databases and apps.
func (p *Recovery) planSites(data departure) {
	p.Moves = data.planVolumes(&p.Summary)
	p.Repairs = data.planDatabases(&p.Summary)
	for _, status := range p.Repairs {
		p.planRemainingMember(status, data.staying(status))
	}
	for _, status := range data.cluster.Databases {
		db, staying := status.GetDatabase(), data.staying(status)
		switch {
		case len(staying) == 0 && p.NamesLossOf(db.GetId()):
			p.Restores = append(p.Restores, db)
			p.step("Restore database %s from the bucket, if you accept the loss.", path(db.GetApp()))
		case len(staying) == len(status.GetMembers()) && IsDown(status) && isInSwarm(db): // It may be of the lost swarm.
			p.Repairs = append(p.Repairs, status)
		}
	}
	p.step("Start the apps that have their data, in their recorded versions.")
}

// checkRecovery refuses a recovery while the cluster can still be repaired without a loss.
func checkRecovery(c *Cluster, req RecoveryRequest, isUnfinished bool) error {
	own := c.Member(c.Machine(req.Remaining).GetMachine().GetServer())
	switch {
	case own == nil:
		return errs.New(errs.Conflict, "%s has no server of this cluster: name the machine whose server is left. "+
			RestoreAdvice, req.Remaining)
	case req.Quorum && !isUnfinished:
		return errs.New(errs.Conflict, `the cluster has a quorum, so there is nothing to recover: `+
			`for a machine that is gone, use "waypoint machine replace" or "waypoint machine remove"`)
	case len(c.Members) == 1 && !isUnfinished:
		return errs.New(errs.Conflict, `%s has the only server, which needs no other one: `+
			`see "journalctl -u waypoint-server" there`, req.Remaining)
	}
	for _, member := range c.Members {
		if member != own && (member.Responds() || member.GetSelf()) {
			return errs.New(errs.Conflict, "the server %s responds too: "+
				"if it has just gone off, try again in a minute. If several servers are left, "+
				`choose one as "waypoint help recovery" says, and switch the others off`,
				member.GetNode().GetName())
		}
	}
	for _, name := range req.Reachable {
		if c.Member(c.Machine(name).GetMachine().GetServer()) != nil {
			return errs.New(errs.Conflict, `%s is on, and only its server does not respond: `+
				`see "journalctl -u waypoint-server" there. Once most servers run, nothing is lost. `+
				`To give %[1]s up, switch it off`, name)
		}
	}
	return nil
}

// addLossOfStandby is for a remaining server without a vote. The voter has needed it for nothing, so it may have taken
// over volumes that this server's state still shows as its own.
func (p *Recovery) addLossOfStandby(c *Cluster, remaining string) {
	if !c.Member(c.Machine(remaining).GetMachine().GetServer()).StandsBy(c.Members) {
		return
	}
	voter := clusterpb.OnlyVoter(c.Members).GetNode().GetName()
	p.Losses = append(p.Losses, Loss{Text: fmt.Sprintf("if %s was off or cut off before %s failed: "+
		"all writes to volumes and databases that %[2]s has confirmed alone since then", remaining, voter)})
}

// planRemainingMember says what the roles that were recorded last mean for a database. The repair decides anew.
func (p *Recovery) planRemainingMember(status *databasepb.Status, staying []*databasepb.MemberStatus) {
	name := "database " + path(status.GetDatabase().GetApp())
	for _, m := range staying {
		role := m.GetRole()
		if role == databasepb.Role_ROLE_PRIMARY || role == databasepb.Role_ROLE_SYNC_REPLICA {
			p.step("Let %s serve from %s, which was its %s and has all confirmed writes.",
				name, m.GetMember().GetHost(), role.Text())
			return
		}
	}
	p.step("Let %s serve if it has all confirmed writes, or if you accept the loss.", name)
	text := fmt.Sprintf("perhaps the newest writes to %s, whose member on %s was not known to have all of them",
		name, staying[0].GetMember().GetHost())
	p.Losses = append(p.Losses, Loss{Text: text, dataID: status.GetDatabase().GetId()})
}
