package cause

import (
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
	"waypoint/rpc/diagnosis/inventory"
)

// consequence names an app, a database or a volume, with its condition in parentheses unless that is empty.
func consequence(kind string, ref *apppb.Ref, condition string) *deploymentpb.Consequence {
	c := &deploymentpb.Consequence{Kind: kind, App: ref, Text: inventory.Title(kind, ref)}
	if condition != "" {
		c.Text += " (" + condition + ")"
	}
	return c
}

// outage is a consequence for something that does not work at all.
func outage(kind string, ref *apppb.Ref, condition string) *deploymentpb.Consequence {
	c := consequence(kind, ref, condition)
	c.Down = true
	return c
}

// addWaiting adds a consequence to the causes of absent machines, once for each.
func (all absences) addWaiting(c *deploymentpb.Consequence, machines ...string) {
	for name, a := range all {
		if slices.Contains(machines, name) {
			a.cause.Waiting = append(a.cause.Waiting, c)
		}
	}
}

// addMoved is like addWaiting for something that other machines have taken over.
func (all absences) addMoved(c *deploymentpb.Consequence, machines ...string) {
	for name, a := range all {
		if slices.Contains(machines, name) {
			a.cause.Moved = append(a.cause.Moved, c)
		}
	}
}

func (all absences) addServers(machines []*inventory.Machine) {
	var quorum clusterpb.Quorum
	var missing []string
	for _, m := range machines {
		if m.Server == nil || !m.Server.Voter {
			continue
		}
		quorum.Count(m.Server.Voter, m.Server.Responds)
		if !m.Server.Responds {
			missing = append(missing, m.Name)
		}
	}
	condition := fmt.Sprintf("%d of %d up", quorum.Up, quorum.Voters)
	if quorum.Spare() < 0 {
		condition += ", no quorum"
	} else if quorum.Spare() == 0 {
		condition += ", no other may fail"
	}
	text := "the servers (" + condition + ")"
	all.addWaiting(&deploymentpb.Consequence{Kind: "cluster", Text: text, Down: quorum.Spare() < 0}, missing...)
}

// addPrimary adds a database whose primary has left a machine during its absence.
func (all absences) addPrimary(db inventory.Database) {
	primary := slices.IndexFunc(db.Members, func(m inventory.Member) bool { return m.Primary })
	if primary < 0 {
		return
	}
	for _, m := range db.Members {
		if from := all[m.Machine]; from != nil && m.ReplacedAt.After(from.earliest) {
			all.addMoved(consequence("database", db.Ref, "primary to "+db.Members[primary].Machine), m.Machine)
		}
	}
}

func (all absences) addDatabase(db inventory.Database) {
	var missing []string
	primary := ""
	for _, m := range db.Members {
		switch {
		case m.Primary:
			primary = m.Machine
		case m.Serves():
		case all[m.Machine] == nil:
			return // The database has a problem of its own.
		default:
			missing = append(missing, m.Machine)
		}
	}
	serving := len(db.Members) - len(missing)
	switch {
	case len(missing) == 0:
	case primary == "":
		all.addWaiting(outage("database", db.Ref, "down"), missing...)
	case db.NeedsReplica && serving == 1:
		all.addWaiting(outage("database", db.Ref, "takes no writes"), missing...)
	default:
		condition := fmt.Sprintf("%d of %d members, primary on %s", serving, len(db.Members), primary)
		all.addWaiting(consequence("database", db.Ref, condition), missing...)
	}
}

func (all absences) addApp(app inventory.App, machines []*inventory.Machine) {
	if app.Replicas == 0 {
		return
	}
	ready := 0
	for _, instance := range app.Instances {
		if instance.Serves {
			ready++
		}
	}
	if ready == 0 {
		if awaited := all.awaitedBy(app, machines); len(awaited) > 0 {
			all.addWaiting(outage("app", app.Ref, "down"), awaited...)
			return
		}
	}
	left := all.leftBy(app)
	switch {
	case app.Untracked || len(left) == 0:
	case ready >= app.Replicas:
		all.addMoved(consequence("app", app.Ref, ""), slices.DeleteFunc(left, app.ServesOn)...)
	case ready+len(left) < app.Replicas || all.failsElsewhere(app, all[left[0]]): // It has a problem of its own.
	case ready == 0:
		all.addWaiting(outage("app", app.Ref, "down"), left...)
	default:
		condition := fmt.Sprintf("%d of %s ready", ready, amount.Count(app.Replicas, "instance"))
		all.addWaiting(consequence("app", app.Ref, condition), left...)
	}
}

// awaitedBy returns the machines that can run an app, if all of them are off.
func (all absences) awaitedBy(app inventory.App, machines []*inventory.Machine) (awaited []string) {
	for _, m := range machines {
		canRun := m.Name == app.Home || (app.Home == "" && m.Matches(app.Placement))
		if !canRun {
			continue
		}
		if !all.isOff(m.Name) {
			return nil
		}
		awaited = append(awaited, m.Name)
	}
	return awaited
}

// leftBy returns the machine of each instance that an app has lost to an absence.
func (all absences) leftBy(app inventory.App) (machines []string) {
	for _, former := range app.Former {
		if a := all[former.Machine]; a != nil && !former.Until.Before(a.earliest) {
			machines = append(machines, former.Machine)
		}
	}
	return machines
}

// failsElsewhere reports whether instances of an app fail on working machines, or have crashed there during an absence.
func (all absences) failsElsewhere(app inventory.App, during *absence) bool {
	fails := func(i inventory.Instance) bool { return i.Fails }
	hasCrashed := func(i inventory.FormerInstance) bool {
		return i.Crashed && all[i.Machine] == nil && !i.Until.Before(during.earliest)
	}
	return slices.ContainsFunc(app.Instances, fails) || slices.ContainsFunc(app.Former, hasCrashed)
}

func (all absences) addVolume(v inventory.Volume) {
	if all.isOff(v.Machine) {
		// The volume's warning is not claimed, because it says how to get the data back without the machine.
		all.addWaiting(outage("volume", v.Ref, "unavailable"), v.Machine)
		return
	}
	handover := v.Copies.GetHandover()
	if from := all[handover.GetFrom()]; from != nil && handover.GetFrom() != v.Machine {
		if !handover.GetStartedAt().AsTime().Before(from.earliest) {
			all.addMoved(consequence("volume", v.Ref, "to "+v.Machine), handover.GetFrom())
		}
	}
	copies := 0
	var missing []string
	for _, holder := range v.Copies.GetHolders() {
		if holder.GetLeaving() || v.Copies.IsSurplus(holder.GetMachine()) {
			continue
		}
		copies++
		if all.isOff(holder.GetMachine()) {
			missing = append(missing, holder.GetMachine())
		}
	}
	if len(missing) == 0 || !onlyLacksCopies(v.Troubles, len(missing), copies) {
		return
	}
	c := consequence("volume", v.Ref, fmt.Sprintf("%d of %d copies", copies-len(missing), copies))
	if v.Warning != "" && v.Backup.Problem == "" {
		c.Warnings = []string{v.Warning}
	}
	all.addWaiting(c, missing...)
}

// onlyLacksCopies reports whether the missing copies of a volume account for all of its troubles.
func onlyLacksCopies(troubles []state.Trouble, missing, copies int) bool {
	behind := 0
	for _, trouble := range troubles {
		switch {
		case trouble.Kind == state.TroubleBehind:
			behind++
		case trouble.Kind == state.TroubleAlone && missing == copies-1:
		default:
			return false
		}
	}
	return behind <= missing
}
