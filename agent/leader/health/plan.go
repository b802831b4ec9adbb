package health

import (
	"slices"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// harmlessTime is how long a fault may last that no visitor notices, before its machine is drained.
const harmlessTime = 30 * time.Second

// blockingTime takes its place for a Docker that hangs while a job may wait for its containers to start or stop.
const blockingTime = 3 * time.Second

// Plan returns the commands that the recorded health of the machines calls for.
func Plan(tx *state.Tx, now time.Time) (due []commandpb.Kind) {
	for _, m := range tx.Machines() {
		switch {
		case isDrainDue(tx, m, now):
			drain := &commandpb.MachineDrain{
				Name: m.GetName(), Id: ids.New(), Reason: machinepb.Drain_REASON_IMPAIRED, Force: true,
			}
			return append(due, &commandpb.Command_MachineDrain{MachineDrain: drain})
		case isResumeDue(tx, m, now):
			due = append(due, &commandpb.Command_MachineResume{MachineResume: &commandpb.MachineResume{Name: m.GetName()}})
		}

		if leases := members.BarredLeases(tx, m.GetName()); len(leases) > 0 {
			due = append(due, &commandpb.Command_LockExpire{LockExpire: &commandpb.LockExpire{Leases: leases}})
		}
	}
	return due
}

func isDrainDue(tx *state.Tx, m *machinepb.Machine, now time.Time) bool {
	impairment := m.GetImpairment()
	tolerated := harmlessTime
	if impairment.GetCause() == machinepb.Impairment_CAUSE_DOCKER_HANGS && mayBlockJobs(tx, m) {
		tolerated = blockingTime
	}

	hasLasted := impairment.GetUrgent() || now.Sub(impairment.GetSince().AsTime()) >= tolerated
	return hasLasted && tx.MayDrainAutomatically(m)
}

// mayBlockJobs reports whether jobs change instances, but none on the machine itself. There, a build may only keep Docker
// busy.
func mayBlockJobs(tx *state.Tx, m *machinepb.Machine) bool {
	jobs := tx.InstanceJobs()
	runsThere := func(job *jobpb.Job) bool { return tx.Runner(job.GetRunnerId()).GetHost() == m.GetName() }
	return len(jobs) > 0 && !slices.ContainsFunc(jobs, runsThere)
}

func isResumeDue(tx *state.Tx, m *machinepb.Machine, now time.Time) bool {
	if !m.GetDrain().IsAutomatic() || !state.StatusOf(m).IsHealthy() {
		return false
	}

	// A machine on probation is better than one that fails now, whose drain it would also hold up. One that is lost
	// holds up nothing, and may be so for weeks.
	failsNow := func(other *machinepb.Machine) bool {
		isTakenOut := state.StatusOf(other).DrainedForFault || tx.MayDrainAutomatically(other)
		return other.GetImpairment().GetUrgent() && !other.GetImpairment().GetOverruled() && !isTakenOut
	}
	isLost := func(other *machinepb.Machine) bool { return other.GetLost() }
	isOneOfFew := slices.ContainsFunc(tx.Machines(), isLost) && !tx.HasMajorityWithout(m)
	isNeeded := slices.ContainsFunc(tx.Machines(), failsNow) || isOneOfFew
	return isNeeded || now.Sub(m.GetRecoveredAt().AsTime()) >= state.Probation(m)
}

// Work is what a drain of a machine would have to move.
type Work struct {
	// Volumes counts the volumes with copies that the machine writes to, and Movable those that a copy could take over.
	Volumes, Movable     int
	Primaries, Instances int
	// Unique counts the instances whose app runs on no other machine, because it has one instance or volumes with copies.
	Unique int
	// IsBound is true if a site has data that cannot leave the machine. Forks and previews do not count.
	IsBound bool
}

// isNone reports whether all sites go on without the machine as they are.
func (w Work) isNone() bool { return w.Volumes+w.Primaries+w.Unique == 0 }

func workOn(tx *state.Tx, host string, now time.Time) (w Work) {
	bind := func(project, workspace string) { w.IsBound = w.IsBound || !tx.IsDisposable(project, workspace) }
	for _, v := range tx.CopiesHeldBy(host) {
		if v.GetWriter() != host || v.GetRemoved() {
			continue
		}
		w.Volumes++
		if tx.TakeoverObstacle(v) == "" {
			w.Movable++
		} else {
			bind(v.GetProject(), v.GetWorkspace())
		}
	}

	for _, project := range tx.Projects() {
		for _, v := range project.GetVolumes() {
			if !v.GetHasCopies() && v.Agent() == host {
				bind(project.GetName(), v.GetWorkspace())
			}
		}
	}

	for _, db := range tx.Databases(nil) {
		status := members.Status(tx, db, now)
		if status.With(databasepb.Role_ROLE_PRIMARY).GetMember().GetHost() != host {
			continue
		}
		w.Primaries++
		if len(status.GetMembers()) == 1 {
			bind(db.GetApp().GetProject(), db.GetApp().GetWorkspace())
		}
	}

	for _, instance := range tx.Instances(nil, "", false) {
		if instance.GetMachine() == host && instance.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			w.Instances++
			if isUnique(tx, tx.Deployment(instance.GetDeploymentId())) {
				w.Unique++
			}
		}
	}
	return w
}

// isUnique reports whether a site is down with the machine of a deployment's instance, until the swarm has replaced that.
func isUnique(tx *state.Tx, d *deploymentpb.Deployment) bool {
	isOnOneMachine := d.GetInstances() <= 1 || len(d.GetStorage().GetMountedCopies()) > 0
	isInSwarm := d.GetPlugin() == "docker" && d.GetHost() == "" && !d.GetDatabase()
	return isOnOneMachine && isInSwarm && !tx.IsDisposable(d.GetApp().GetProject(), d.GetApp().GetWorkspace())
}
