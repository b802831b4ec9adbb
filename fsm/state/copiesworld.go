package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
)

// CopiesWorld returns what the decisions about the volumes with copies of a workspace depend on.
func (tx *Tx) CopiesWorld(project, workspace string, now time.Time) handover.World {
	holds, writes, arriving := map[string]int{}, map[string]int{}, map[string]int64{}
	for v := range tx.tables.copies.ascend(tx, primary, nil) {
		writes[handover.Home(v)]++
		for _, h := range v.GetHolders() {
			holds[h.GetMachine()]++
			arriving[h.GetMachine()] += handover.Arriving(v, h)
		}
	}
	world := tx.worldWithoutLoads(project, workspace, now)
	world.Memory = tx.memoryOfMachines
	for i := range world.Machines {
		m := &world.Machines[i]
		m.Holds = holds[m.Name]
		m.Writes = writes[m.Name]
		if !world.BeforeVersion10 {
			m.Store = m.Store.Less(arriving[m.Name])
		}
	}
	return world
}

// worldWithoutLoads is CopiesWorld for callers that choose no machine. It does not read the other workspaces' volumes.
func (tx *Tx) worldWithoutLoads(project, workspace string, now time.Time) handover.World {
	world := handover.World{Now: now, Mounted: map[string]bool{}, TiedBy: map[string]string{}}
	world.BeforeVersion6 = tx.Meta().NodeVersion < 6
	world.BeforeVersion7 = tx.Meta().NodeVersion < 7
	world.BeforeVersion10 = tx.Meta().NodeVersion < 10
	world.ToleratesTwo = tx.ToleratedFailures() >= 2
	world.Placement = map[string][]string{}
	for _, m := range tx.Machines() {
		name := m.GetName()
		store, status := m.GetFacts().GetStore(), StatusOf(m)
		world.Machines = append(world.Machines, handover.Machine{
			Name:      name,
			Storable:  len(store.GetKey()) > 0 && store.GetUnsupported() == "",
			Down:      !status.Reachable,
			Lost:      status.Lost,
			GivenUp:   tx.IsGivenUp(m, now),
			Zone:      tx.ZoneOf(name),
			Emptied:   status.Evacuating,
			Working:   status.Schedulable && tx.MachineRunner(name) != nil,
			Spare:     m.GetSpare(),
			Unreached: m.GetImpairment().Unreached(),
			Store:     storeSpace(m.GetFacts()),
			Traits:    tx.PlacementOf(name),
			Finishing: !world.BeforeVersion10 && tx.drainAwaitsRun(m, &apppb.Ref{Project: project, Workspace: workspace}),
		})
	}
	for _, app := range tx.Project(project).GetApps() {
		tx.addMounts(&world, &apppb.Ref{Project: project, App: app.GetName(), Workspace: workspace})
	}
	return world
}

// addMounts notes which volumes the deployments of an app mount. Only the serving deployment and the newest one that
// has not failed tie or place volumes, because the older ones are stopped.
func (tx *Tx) addMounts(world *handover.World, app *apppb.Ref) {
	deployments := tx.Deployments(app, false, 0)
	current := tx.currentDeployments(app, deployments)
	world.Demands = append(world.Demands, demandOf(current))
	for _, d := range deployments {
		tie := d.GetStorage().GetTiedBy()
		rules := d.GetDemands().GetPlacement()
		counts := slices.Contains(current, d)
		if counts {
			world.Needs = append(world.Needs, d.GetStorage().GetMountedCopies())
		}
		for _, id := range d.GetStorage().GetMountedCopies() {
			world.Mounted[id] = true
			if counts {
				world.TiedBy[id] = cmp.Or(tie, world.TiedBy[id])
				world.Placement[id] = append(world.Placement[id], rules...)
			}
		}
	}
}

// groupOf returns the volumes that move together with v, and what decisions about them depend on.
func (tx *Tx) groupOf(v *copiespb.Volume, now time.Time) ([]*copiespb.Volume, handover.World) {
	volumes := tx.CopiesEverOfWorkspace(v.GetProject(), v.GetWorkspace())
	world := tx.CopiesWorld(v.GetProject(), v.GetWorkspace(), now)
	return world.Group(volumes, v), world
}

// TiedBy returns the plain volume or directory that keeps a volume with copies on its machine, or "". It may belong to
// an app of another volume that moves together with this one.
func (tx *Tx) TiedBy(v *copiespb.Volume) string {
	group, world := tx.groupOf(v, time.Time{})
	return world.Tie(group)
}

// TakeoverObstacle says why no copy would take over by itself if the writer of a volume were lost now, or returns "".
func (tx *Tx) TakeoverObstacle(v *copiespb.Volume) string {
	group, world := tx.groupOf(v, time.Time{})
	if v.GetFill() != nil {
		return "it is still being filled"
	}
	if tie := world.Tie(group); tie != "" && v.Holder(v.GetWriter()) != nil {
		return fmt.Sprintf("an app also uses %s, which is only on %s", tie, v.GetWriter())
	}
	if obstacle := world.Obstacle(v); obstacle != "" {
		return obstacle
	}
	if rules := world.Confinement(group); rules != "" {
		return fmt.Sprintf("no other machine matches the placement of its apps (%s)", rules)
	}
	for _, other := range group {
		if obstacle := world.Obstacle(other); obstacle != "" {
			return fmt.Sprintf("it moves together with volume %s, of which %s", other.GetName(), obstacle)
		}
	}
	return ""
}

// WritersToMove returns the volumes for which a drain of a machine has to wait: those that it writes to and that can
// move, and those that have left it but are not active yet. Stuck has a sentence for each volume that cannot move.
func (tx *Tx) WritersToMove(machine string) (moving []*copiespb.Volume, stuck []string) {
	for _, v := range tx.CopiesHeldBy(machine) {
		isActive := v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
		leaves := !isActive && (v.GetHandover().GetFrom() == machine || handover.Home(v) == machine)
		if v.GetRemoved() || (v.GetWriter() != machine && !leaves) {
			continue
		}
		group, world := tx.groupOf(v, time.Time{})
		var reason string
		switch tie := world.Tie(group); {
		case v.GetFill() != nil:
			reason = "it is still being filled"
		case !isActive || slices.ContainsFunc(group, isChanging):
		case tie != "":
			reason = fmt.Sprintf("an app also uses %s, which is only there", tie)
		case world.Confinement(group) != "":
			reason = fmt.Sprintf("no other machine matches the placement of its apps (%s)", world.Confinement(group))
		case world.Heir(group) == "":
			reason = "no other machine that can take work has a current copy of " + handover.Names(group)
		}
		if reason == "" {
			moving = append(moving, v)
		} else {
			stuck = append(stuck, fmt.Sprintf("volume %s of %s cannot leave %s: %s",
				v.GetName(), v.GetProject(), machine, reason))
		}
	}
	return moving, stuck
}

func isChanging(v *copiespb.Volume) bool { return v.GetPhase() != copiespb.Volume_PHASE_ACTIVE }

// IsInUse reports whether a volume has a writer that is up and has the files.
func (tx *Tx) IsInUse(v *copiespb.Volume) bool {
	writer := tx.Machine(v.GetWriter())
	isUp := writer != nil && StatusOf(writer).Reachable && v.Holder(v.GetWriter()) != nil
	hangs := tx.Meta().NodeVersion >= 6 && v.Hangs(v.GetWriter())
	return isUp && !hangs && !isChanging(v) && !handover.Broken(v)
}
