package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/historypb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/task"
)

// settle runs after the faults. The user takes the ways out that the product names, and the cluster does the rest.
func settle(p *process) {
	awaitRest(p)
	for _, name := range []string{mainWorkspace, copyWorkspace, trialWorkspace} {
		s := p.site(name)
		err := try(func() { finishOperations(p, s) })
		if err != nil && s.isHalfDestroyed {
			runWorkspaceDestroy(p, s) // That command has failed too, and has said to repeat it.
		} else {
			check(err)
		}
	}
	removeTrial(p)
	main := p.site(mainWorkspace)
	if !main.serves() {
		runUp(p, main, false)
	}
	awaitRest(p)
	written := visitPart(main, main.parts()[0])
	if written.isEmpty() && p.storage.writes < 64*len(written) {
		fail("the site takes no writes")
	}
	awaitBackupOf(p, main)
	awaitRest(p)
	// Spares and half-filled volumes go when they are old, and the databases that restores have replaced after a week.
	passDays(p, spareLifetime, leftovers)
	passDays(p, backup.KeepRequested, keptDatabases)
}

// passDays lets the clock jump if something is left, which must then go. Nothing may run at that time.
func passDays(p *process, days time.Duration, left func(*world) []string) {
	if len(left(p.world)) == 0 {
		return
	}
	p.tracef("days pass, with %q", left(p.world))
	_ = task.Sleep(p.ctx, days)
	isClean := func() bool { return business(p.world) == "" && len(left(p.world)) == 0 }
	if !p.waitUntil(time.Duration(len(left(p.world)))*patience, isClean) { // They go one after the other.
		fail("days later, the cluster still has %q", left(p.world))
	}
}

// keptDatabases names the databases of the main workspace that end with backups.
func keptDatabases(w *world) (names []string) {
	for _, db := range w.site(mainWorkspace).databases() {
		if state.IsKeptForBackup(db) {
			names = append(names, db.Name())
		}
	}
	return names
}

// awaitRest waits until the cluster does nothing by itself. It resumes a machine that stays drained.
func awaitRest(p *process) {
	var busy string
	isAtRest := func() bool {
		busy = business(p.world)
		return busy == ""
	}
	isLeftDrained := func() bool {
		drain := p.tx.MachineWithDrain().GetDrain()
		return drain.GetReason() == machinepb.Drain_REASON_MANUAL && drain.GetPhase() != machinepb.Drain_PHASE_RESUMING
	}
	for p.waitUntil(patience, func() bool { return isAtRest() || isLeftDrained() }) && isLeftDrained() {
		ask(p, &commandpb.MachineResume{Name: p.tx.MachineWithDrain().GetName()})
	}
	if busy != "" {
		fail("the cluster does not come to rest: %s", busy)
	}
}

// business says what the cluster is doing, or returns "".
func business(w *world) string {
	isOff := func(m *machine) bool { return !m.isInContact() || m.idleAt != w.version || m.fault != nil }
	isChanging := func(v *copiespb.Volume) bool { return v.GetRemoved() || (v.GetFill() == nil && !w.tx.IsInUse(v)) }
	switch {
	case len(activeJobs(w)) > 0:
		return "it has jobs"
	case slices.ContainsFunc(w.machines, isOff):
		return "a machine is off or busy"
	case len(w.tx.Updates()) > 0:
		return "a workspace is held"
	case w.tx.MachineWithDrain() != nil:
		return "a machine has a drain"
	case w.tx.PatchRound().Runs():
		return "it patches machines"
	case w.tx.TestFork() != nil:
		return "it tests a backup"
	case slices.ContainsFunc(w.tx.Forks(project), (*projectpb.Fork).GetIsRehearsal):
		return "the fork of a rehearsal is left"
	case slices.ContainsFunc(w.tx.AllCopies(), isChanging):
		return "a volume is not in use"
	}
	return ""
}

// finishOperations repeats the commands that were interrupted. Without faults, each must succeed at once.
func finishOperations(p *process, s *site) {
	if r := p.tx.WorkspaceRestore(project, s.workspace); r.IsUnfinished() {
		if r.GetPhase() == projectpb.Restore_PHASE_DEPLOYING && hasMissingVolume(s) {
			runUp(p, s, false)
		} else {
			restoreBackup(p, s, p.tx.Checkpoint(r.GetCheckpointId()))
		}
		p.reach("the end of an interrupted restore")
	}
	if isHalfImported(p.tx, s) {
		for _, v := range halfFilledVolumes(s) {
			removeVolume(p, s, v) // The import refuses such a volume, and names this command.
		}
		finishImport(p, s)
		p.reach("the end of an interrupted import")
	}
	if p.tx.Fork(project, s.workspace).GetRefreshing() {
		_ = try(func() { runRefresh(p, s) }) // Its source may be gone.
	}
	if fork := p.tx.Fork(project, s.workspace); fork != nil && !fork.GetComplete() {
		runWorkspaceDestroy(p, s)
	}
	for _, v := range halfFilledVolumes(s) {
		repeatRestoreOf(p, s, v)
	}
}

// halfFilledVolumes returns the deleted volumes whose restore was interrupted.
func halfFilledVolumes(s *site) []*copiespb.Volume {
	isFilled := func(v *copiespb.Volume) bool { return v.GetFill() == nil }
	return slices.DeleteFunc(slices.Clone(s.volumes()), isFilled)
}

// repeatRestoreOf fills a half-filled volume, or removes it if the bucket has lost its backup in the meantime.
func repeatRestoreOf(p *process, s *site, v *copiespb.Volume) {
	request := &historypb.PlanRequest{Project: project, Workspace: s.workspace, Target: v.GetName()}
	err := try(func() { runPlan(p, request) })
	isVolume := func(m *checkpointpb.Missing) bool { return m.GetVolume() == v.GetName() }
	lacksVolume := func(c *checkpointpb.Checkpoint) bool { return slices.ContainsFunc(c.GetMissing(), isVolume) }
	hasNoBackup := p.tx.IsDisposable(project, s.workspace) || slices.ContainsFunc(p.tx.Checkpoints(project, s.workspace), lacksVolume)
	if errs.Is(err, errs.NotFound) && hasNoBackup {
		removeVolume(p, s, v)
		return
	}
	check(err)
}

// awaitBackupOf waits until the schedule has saved all that a site has now.
func awaitBackupOf(p *process, s *site) {
	now := time.Now()
	isSaved := func() bool {
		newest := newestBackup(s)
		if !p.shape.hasBucket {
			newest = cmp.Or(state.KeptCheckpoints(p.tx, project, s.workspace)...)
		}
		return newest.GetTakenAt().AsTime().After(now)
	}
	if !p.waitUntil(2*backup.DefaultEvery, isSaved) {
		fail("the backups do not go on: %s", p.tx.WorkspaceBackupProblem(p.tx.WorkspaceBackup(project, s.workspace), time.Now()))
	}
}

// leftovers describes what only unfinished operations may have.
func leftovers(w *world) (left []string) {
	add := func(format string, args ...any) { left = append(left, fmt.Sprintf(format, args...)) }
	for s := range w.storage.spares {
		add("the spare volume %s on %s", s.name, s.machine)
	}
	for _, db := range w.tx.Databases(nil) {
		if isSpare(w, db) {
			add("the spare database %s", db.Name())
		}
	}
	for _, c := range w.tx.Checkpoints(project, "") {
		if c.GetKept().IsOpen() || (c.GetKept() == nil && c.GetSavedAt() == nil) {
			add("the unfinished checkpoint %s", c.GetId())
		}
		if w.shape.hasBucket && c.GetWorkspace() == mainWorkspace && state.AwaitsCopy(w.tx, c) {
			add("the checkpoint %s, which the bucket lacks", c.GetId())
		}
	}
	for _, v := range w.tx.AllCopies() {
		if v.GetFill() != nil || len(v.GetConfirmers())+1 < int(v.GetOptions().GetCopies()) || len(v.GetDeposed()) > 0 {
			add("the volume %s, which is half filled or lacks a copy", v.GetId())
		}
		for _, s := range v.GetSnapshots() {
			isOfJob := s.GetKind() == copiespb.Snapshot_KIND_BACKUP || s.GetKind() == copiespb.Snapshot_KIND_STAGED
			isOfCheckpoint := s.GetOfCheckpoint() || s.GetKind() == copiespb.Snapshot_KIND_CACHE
			if isOfJob || (isOfCheckpoint && w.tx.Checkpoint(s.GetId()) == nil) {
				add("the snapshot %s, which nothing needs", s.GetId())
			}
		}
	}
	slices.Sort(left)
	return left
}

// isSpare reports whether a database was fetched under the name of a spare, and has replaced none.
func isSpare(w *world, db *databasepb.Database) bool {
	return w.storage.spareDatabases[db.GetId()] && db.GetRename() == nil
}
