package members

import (
	"slices"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/fsm/state"
)

// NeedsRepair reports whether a database has a member on a machine that was removed, or another number of members than
// it should have. hosts names all machines of the swarm, also those that are off or drained.
func NeedsRepair(db *databasepb.Database, hosts []string, toleratedFailures int) bool {
	if !isRepairable(db) {
		return false
	}

	placement := db.GetSpec().GetPlacement()
	remaining := 0
	for _, member := range placement.GetMembers() {
		if slices.Contains(hosts, member.GetHost()) {
			remaining++
		}
	}
	switch {
	case remaining == 0: // Only a restore helps.
		return false
	case remaining < len(placement.GetMembers()):
		return true
	}

	size := database.Size(db.GetSpec(), engines.TraitsOf(db), len(hosts), toleratedFailures)
	return db.GetSpec().MayGrow() && remaining != size && len(hosts) >= size
}

func isRepairable(db *databasepb.Database) bool {
	isInSwarm := db.GetSpec().GetPlacement().GetSwarm() != ""
	return db.GetState() == databasepb.State_STATE_READY && isInSwarm && !db.IsStopped()
}

// needsRebuild reports whether a member of a database is on a machine that is given up, and can get a successor.
func needsRebuild(tx *state.Tx, db *databasepb.Database, hosts *databasepb.Hosts, now time.Time) bool {
	all := db.GetSpec().GetPlacement().GetMembers()
	isGivenUp := func(m *databasepb.Member) bool { return hosts.Machine(m.GetHost()).GetGivenUp() }
	if !isRepairable(db) || len(all) < database.FullMembers || engines.TraitsOf(db).Asynchronous || !slices.ContainsFunc(all, isGivenUp) {
		return false
	}

	isFree := func(h *databasepb.Host) bool {
		isThere := func(m *databasepb.Member) bool { return m.GetHost() == h.GetName() }
		return !h.GetFailed() && tx.MachineStatus(h.GetName()).Schedulable && !slices.ContainsFunc(all, isThere)
	}
	hasSuccessor := len(all) > database.Size(db.GetSpec(), engines.TraitsOf(db), len(hosts.GetMachines()), int(hosts.GetToleratedFailures()))
	hasSource := Status(tx, db, now).With(databasepb.Role_ROLE_PRIMARY) != nil
	return hasSource && (hasSuccessor || slices.ContainsFunc(hosts.GetMachines(), isFree))
}

// Repairs returns a job for each database that needs a repair, unless such a job is queued or running. Unless the cluster
// is calm, only the members on machines that are given up count.
func Repairs(tx *state.Tx, now time.Time, isCalm bool) []*jobpb.Spec {
	inSwarm, hosts := swarmHosts(tx), Hosts(tx, now)
	var specs []*jobpb.Spec
	for _, db := range tx.Databases(nil) {
		isDue := isCalm && (NeedsRepair(db, inSwarm, tx.ToleratedFailures()) || lacksSynchrony(tx, db))
		if (isDue || needsRebuild(tx, db, hosts, now)) && !isBeingRepaired(tx, db) {
			specs = append(specs, RepairSpec(db))
		}
	}
	return specs
}

// RepairSpec returns the job that repairs a database. The job changes nothing if the database needs no repair.
func RepairSpec(db *databasepb.Database) *jobpb.Spec {
	return &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_DATABASE_REPAIR,
		Project:   db.GetApp().GetProject(),
		Workspace: db.GetApp().GetWorkspace(),
		Target:    &jobpb.Target{},
		Database:  &jobpb.DatabaseWork{Name: db.Name()},
	}
}

// swarmHosts returns the names of the registered machines, and of those that were set up by hand and are in the swarm.
func swarmHosts(tx *state.Tx) []string {
	var hosts []string
	for _, machine := range tx.Machines() {
		hosts = append(hosts, machine.GetName())
	}
	for _, runner := range tx.Runners() {
		role := runner.GetSwarmRole()
		inSwarm := role == runnerpb.SwarmRole_SWARM_ROLE_MANAGER || role == runnerpb.SwarmRole_SWARM_ROLE_WORKER
		if inSwarm && runner.GetState() == runnerpb.State_STATE_ATTACHED {
			hosts = append(hosts, runner.GetHost())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// lacksSynchrony reports whether a job has added members to a database, and has ended before writes waited for them.
func lacksSynchrony(tx *state.Tx, db *databasepb.Database) bool {
	hasReplicas := db.GetState() == databasepb.State_STATE_READY && len(db.GetSpec().GetPlacement().GetMembers()) > 1
	_, synchronous := Observe(tx, db)
	return hasReplicas && !db.IsStopped() && !synchronous && !engines.TraitsOf(db).Asynchronous
}

func isBeingRepaired(tx *state.Tx, db *databasepb.Database) bool {
	active := tx.Jobs(state.JobFilter{
		Project:   db.GetApp().GetProject(),
		Workspace: db.GetApp().GetWorkspace(),
		States:    []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING},
	})
	return slices.ContainsFunc(active, func(job *jobpb.Job) bool {
		spec := job.GetSpec()
		isRepair := spec.GetOperation() == jobpb.Operation_OPERATION_DATABASE_REPAIR
		return isRepair && spec.GetDatabase().GetName() == db.Name()
	})
}
