package check

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/machinepb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

// subject identifies a workload, or a finding, on one machine.
type subject struct{ kind, project, name, workspace string }

func subjectOf(kind string, ref *apppb.Ref) subject {
	return subject{kind, ref.GetProject(), ref.GetApp(), ref.GetWorkspace()}
}

// forecast says what becomes of the workloads of one machine if that machine goes off.
type forecast struct {
	machine string
	found   map[subject]*machinepb.Finding // the findings about the machine
	targets []*inventory.Machine           // the other machines that take instances
}

// forecast needs all findings, so it runs before Conclude.
func (k *checker) forecast(machine string) forecast {
	f := forecast{machine: machine, found: map[subject]*machinepb.Finding{}}
	for _, finding := range k.result.GetFindings() {
		if finding.GetKind() == OnlyImage || finding.GetKind() == FixedServers { // These hinder a start on any machine.
			f.found[subjectOf(finding.GetKind(), finding.GetApp())] = finding
		}
	}
	for _, finding := range k.byName[machine].GetFindings() {
		f.found[subjectOf(finding.GetKind(), finding.GetApp())] = finding
	}
	f.targets = k.where(func(m *inventory.Machine) bool { return m.Name != machine && takesInstances(m) })
	return f
}

// predict sets the outcomes of a machine's workloads.
func (k *checker) predict(status *machinepb.Status) {
	f := k.forecast(status.GetMachine().GetName())
	workloads := map[subject]*machinepb.Workload{}
	for _, w := range status.GetWorkloads() {
		workloads[subjectOf(w.GetKind(), w.GetApp())] = w
	}
	for _, app := range k.Apps {
		if w := workloads[subjectOf("app", app.Ref)]; w != nil {
			w.IfOff, w.MovesTo = f.ofApp(app)
		}
	}
	for _, db := range k.Databases {
		if w := workloads[subjectOf("database", db.Ref)]; w != nil {
			w.IfOff, w.MovesTo = f.ofDatabase(db)
		}
	}
	for _, volume := range k.Volumes {
		if w := workloads[subjectOf("volume", volume.Ref)]; w != nil {
			w.IfOff, w.MovesTo = f.ofVolume(volume)
		}
	}
}

func (f forecast) has(kind string, ref *apppb.Ref) bool { return f.found[subjectOf(kind, ref)] != nil }

// movesTo returns the outcome for something that stops unless one of the machines takes it over.
func movesTo(machines []string) (machinepb.Workload_Outcome, []string) {
	if len(machines) == 0 {
		return machinepb.Workload_OUTCOME_STOPS, nil
	}
	return machinepb.Workload_OUTCOME_MOVES, machines
}

func (f forecast) ofApp(app inventory.App) (machinepb.Workload_Outcome, []string) {
	takenOver := app.Platform == mobility.OnCopies && app.Obstacle == "" && !f.has(ServerQuorum, nil)
	var machines []string
	for _, m := range f.targets {
		canMove := app.Platform == mobility.Swarm || (takenOver && slices.Contains(app.Standbys, m.Name))
		if canMove && m.Matches(app.Placement) && !f.has(ManagerQuorum, nil) && !f.has(OnlyImage, app.Ref) {
			machines = append(machines, m.Name)
		}
	}
	servesElsewhere := func(i inventory.Instance) bool { return i.Serves && i.Machine != f.machine }
	if len(machines) == 0 && slices.ContainsFunc(app.Instances, servesElsewhere) {
		return machinepb.Workload_OUTCOME_CONTINUES, nil
	}
	return movesTo(machines)
}

func (f forecast) ofDatabase(db inventory.Database) (machinepb.Workload_Outcome, []string) {
	isPrimaryHere := func(m inventory.Member) bool { return m.Primary && m.Machine == f.machine }
	switch {
	case f.has(SingleMember, db.Ref), f.has(NoSyncReplica, db.Ref):
		return machinepb.Workload_OUTCOME_STOPS, nil
	case !slices.ContainsFunc(db.Members, isPrimaryHere):
		return machinepb.Workload_OUTCOME_CONTINUES, nil
	case f.has(ServerQuorum, nil) && !db.Asynchronous: // Redis fails over without the servers.
		return machinepb.Workload_OUTCOME_STOPS, nil
	}
	var machines []string
	for _, m := range db.Members {
		if m.Standby {
			machines = append(machines, m.Machine)
		}
	}
	return movesTo(machines)
}

func (f forecast) ofVolume(volume inventory.Volume) (machinepb.Workload_Outcome, []string) {
	switch {
	case volume.Machine != f.machine:
		return machinepb.Workload_OUTCOME_CONTINUES, nil
	case volume.Obstacle != "", f.has(ServerQuorum, nil):
		return machinepb.Workload_OUTCOME_STOPS, nil
	}
	return movesTo(slices.Clone(volume.Copies.GetConfirmers()))
}
