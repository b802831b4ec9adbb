package check

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/machinepb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

// These are the longest pauses after a power loss, which TestSitesCarryOnWithoutAnyOneMachine in test/hosts holds. An
// app that starts slowly adds its own time. Docker takes up to 20 s of the first two if the machine has led the swarm.
const (
	restartSeconds  = 45
	takeoverSeconds = 45
	failoverSeconds = 15
)

// checkPauses finds what a machine interrupts, but what comes back without that machine and without an admin.
func (k *checker) checkPauses(f forecast) {
	for _, app := range k.Apps {
		if app.Replicas == 0 || !f.restarts(app) {
			continue
		}
		if app.Platform == mobility.OnCopies && app.Home == f.machine {
			text := inventory.Title("app", app.Ref) + " moves to a machine with a copy of its volumes"
			k.add(f.machine, pause(Takeover, app.Ref, text, takeoverSeconds))
		}
		for _, kind := range []string{SingleReplica, ReplicasTogether} {
			if finding := f.found[subjectOf(kind, app.Ref)]; finding != nil {
				finding.PauseSeconds = restartSeconds
			}
		}
	}
	for _, db := range k.Databases {
		name := inventory.Title("database", db.Ref)
		confirmsHere := func(m inventory.Member) bool { return m.Machine == f.machine && m.Standby && !db.Asynchronous }
		switch outcome, _ := f.ofDatabase(db); {
		case outcome == machinepb.Workload_OUTCOME_MOVES:
			k.add(f.machine, pause(Failover, db.Ref, name+" fails over", failoverSeconds))
		case outcome == machinepb.Workload_OUTCOME_STOPS, f.has(ServerQuorum, nil):
		case slices.ContainsFunc(db.Members, confirmsHere):
			k.add(f.machine, pause(Failover, db.Ref, name+" pauses writes until another replica is in sync", failoverSeconds))
		}
	}
}

// restarts reports whether new instances of an app would get ready on another machine.
func (f forecast) restarts(app inventory.App) bool {
	outcome, _ := f.ofApp(app)
	isHindered := f.has(ServerQuorum, nil) || f.has(Memory, nil) || f.has(FixedServers, app.Ref)
	return outcome == machinepb.Workload_OUTCOME_MOVES && !isHindered
}

// pause returns a finding about a takeover or a failover. It is a note, because neither makes a cluster unsafe.
func pause(kind string, ref *apppb.Ref, text string, seconds uint32) *machinepb.Finding {
	f := note(kind, ref, text, "before planned work, drain the machine")
	f.PauseSeconds = seconds
	return f
}
