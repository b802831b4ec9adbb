package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/jobkind"
)

// This file has the invariants of docs/contributing/architecture.md that the control plane can show.

func checkInvariants(w *world) {
	if w.checkedVersion == w.version {
		return
	}
	w.checkedVersion = w.version
	checkExclusion(w)
	checkDrains(w)
	notePairs(w)
	for _, s := range w.sites {
		checkHold(s)
		checkAppsHaveWholeSite(s)
		checkAcknowledged(s)
		checkWaysBack(s)
		s.past.record(s)
		checkPlans(s)
	}
}

// isStale reports whether a command is from a former leader, or from an attempt that is over.
func isStale(w *world, tx *state.Tx, command *commandpb.Command) bool {
	fence := commandpb.JobOf(command.GetTokenId())
	if finish := command.GetJobFinish(); finish != nil {
		fence = finish.GetFence()
	}
	if fence == nil {
		return command.GetTerm() != 0 && command.GetTerm() != w.term
	}
	job := tx.Job(fence.GetJobId())
	return job.GetState() != jobpb.State_STATE_RUNNING || job.GetAttempt() != fence.GetAttempt()
}

// checkResult checks that only the present leader and the present attempt of a job change anything, and that the state
// machine has not panicked.
func checkResult(w *world, before *state.Tx, command *commandpb.Command, result *commandpb.Result) {
	hasChanged := result.GetError() == nil && !result.GetUnchanged()
	isNew := func() bool { return before.Request(command.GetTokenId(), command.GetRequestId()) == nil }
	if hasChanged && isStale(w, before, command) && isNew() {
		w.violate("a stale command has taken effect: %s", describe{command})
	}
	if result.GetError().GetKind() == errs.Internal {
		w.violate("%s: %s", describe{command}, result.GetError().GetMessage())
	}

	// The job service would refuse such a job, and the leader should make none either.
	if spec := command.GetJobSubmit().GetSpec(); spec != nil {
		if _, err := jobkind.Decode(spec); err != nil {
			w.violate("%s: %v", describe{command}, err)
		}
	}
}

// checkRepeatedRequest checks that a command takes effect at most once.
func checkRepeatedRequest(w *world, sender string, command *commandpb.Command, first *commandpb.Result) {
	second := w.apply(sender+", again", command)
	isSame := proto.Equal(first.GetError(), second.GetError()) && first.GetUnchanged() == second.GetUnchanged()
	if !isSame || first.GetSequence() != second.GetSequence() {
		w.violate("%s results in %v, and when it is repeated in %v", describe{command}, first, second)
	}
}

// checkExclusion checks that only one job at a time changes the apps of a workspace, and only one the swarm.
func checkExclusion(w *world) {
	var taken []string
	for _, job := range w.tx.Jobs(state.JobFilter{States: []jobpb.State{jobpb.State_STATE_RUNNING}}) {
		spec := job.GetSpec()
		if !spec.ChangesInstances() && !spec.AboutMachine() {
			continue
		}
		if slices.Contains(taken, spec.GetWorkspace()) {
			w.violate("two jobs work in workspace %q: %v", spec.GetWorkspace(), unfinishedJobs(w))
		}
		taken = append(taken, spec.GetWorkspace())
	}
}

// checkDrains checks that the drained machines are a minority, of which one at most was planned, and that a drain lets the operations finish which
// were changing the machine's data.
func checkDrains(w *world) {
	drained := w.tx.MachinesWithDrains()
	isForFault := func(m *machinepb.Machine) bool { return m.GetDrain().GetReason() == machinepb.Drain_REASON_IMPAIRED }
	if len(drained) > (len(w.machines)-1)/2 || len(slices.DeleteFunc(slices.Clone(drained), isForFault)) > 1 {
		w.violate("the machines %s and %s both have a drain", drained[0].GetName(), drained[1].GetName())
	}
	if len(drained) > 1 {
		w.reach("two drains at once")
	}
	for _, m := range w.machines {
		noteAutomaticDrain(m)
		if len(m.drainAwaits) == 0 {
			continue
		}
		changing := jobsChangingDataOn(m)
		m.drainAwaits = slices.DeleteFunc(m.drainAwaits, func(id string) bool { return !slices.Contains(changing, id) })
		if len(m.drainAwaits) > 0 && w.tx.MachineStatus(m.name).Evacuating {
			job := w.tx.Job(m.drainAwaits[0])
			w.violate("a drain takes the volumes of machine %s from job %s (%s)", m.name, job.GetId(), job.GetSpec().Verb())
		}
	}
}

// jobsChangingDataOn returns the IDs of the jobs that update, restore or import a volume which a machine writes.
func jobsChangingDataOn(m *machine) (list []string) {
	if m.row().GetDownSince() != nil || m.row().GetImpairment() != nil {
		return nil // A drain takes nothing more from them.
	}
	for _, job := range activeJobs(m.w) {
		spec := job.GetSpec()
		if spec.GetWorkspace() == "" {
			continue
		}
		s := m.w.site(spec.GetWorkspace())
		u := m.w.tx.UpdateOf(job)
		updates := u != nil && u.GetReverts() <= 1 // A revert that keeps failing may need the drain.
		restores := spec.RestoresWorkspace() && m.w.tx.Unrestored(project, s.workspace)
		imports := spec.ServesFiles() && isHalfImported(m.w.tx, s)
		isWritten := slices.ContainsFunc(s.volumes(), func(v *copiespb.Volume) bool { return v.GetWriter() == m.name })
		if isWritten && (updates || restores || imports) {
			list = append(list, job.GetId())
		}
	}
	return list
}

// checkReboot checks that a drain reboots its machine at most once.
func checkReboot(m *machine, drain *machinepb.Drain) {
	if m.rebootedFor == drain.GetId() {
		m.w.violate("drain %s reboots machine %s again", drain.GetId(), m.name)
	}
	m.rebootedFor = drain.GetId()
}

// checkHold checks that a held workspace has a job, and that only the user ends a hold without a commit or a revert.
func checkHold(s *site) {
	if !s.isHeld {
		return
	}
	u := s.w.tx.Update(project, s.workspace)
	job := s.w.tx.Job(u.GetJobId())
	switch {
	case u != nil && (job == nil || state.JobEnded(job)):
		s.w.violate("workspace %s is held, but has no job", s.workspace)
	case u == nil && !s.mayAbandon:
		s.w.violate("the hold of workspace %s has ended, but its update has not", s.workspace)
	case u == nil:
		s.w.tracef("the user takes workspace %s as it is", s.workspace)
		s.isHeld = false
		s.replacement = nil
		clear(s.acknowledged)
	}
}

// checkReverted checks that visitors see nothing of an update that has failed.
func checkReverted(s *site) {
	s.revertedRows = s.revertedRows.with(s.migration[databaseName])
	for _, part := range s.migration.parts() {
		if present, _ := s.read(part); present.overlaps(s.migration[part]) {
			s.w.violate("%s of workspace %s has %v of a reverted update", part, s.workspace, s.migration[part])
		}
	}
}

func checkAppsHaveWholeSite(s *site) {
	if s.replacement == nil {
		return
	}
	if s.replacement.isImport && s.w.tx.Project(project).Import(s.workspace).GetFinished() {
		s.endReplacement()
	}
	if len(s.running) == 0 {
		return
	}
	if why := s.halfness(); why != "" {
		s.w.violate("an app runs on half a site: %s", why)
	}
}

// checkAcknowledged checks that no write is lost of which somebody was told. A hold hides what an update does meanwhile.
func checkAcknowledged(s *site) {
	if s.isHeld {
		return
	}
	for _, part := range s.parts() {
		acknowledged := s.acknowledged[part]
		if acknowledged.isEmpty() || s.replacement.replaces(part) {
			continue
		}
		if present, isKnown := s.read(part); isKnown && !present.hasAll(acknowledged) {
			s.w.violate("%s of workspace %s has lost the acknowledged %v", part, s.workspace, acknowledged.without(present))
		}
	}
}

// checkBackup checks that a backup which counts as whole has a whole site, with all that was acknowledged by then.
func checkBackup(w *world, c *checkpointpb.Checkpoint) {
	if c == nil || c.GetPartial() {
		return
	}
	then := w.storage.instantOf(c)
	if then.halfness != "" {
		w.violate("backup %s has half a site: %s", c.GetId(), then.halfness)
	}
	data := dataOfBackup(w, c)
	for _, part := range w.site(c.GetWorkspace()).parts() {
		if lost := then.acknowledged[part].without(data[part]); !lost.isEmpty() {
			w.violate("backup %s lacks the acknowledged %v of %s", c.GetId(), lost, part)
		}
	}
}

// wayBack is the checkpoint from before a restore or a rollback, with which the user was told to undo it.
type wayBack struct {
	*checkpointpb.Checkpoint
	number int // among the restores of its site, from 1
}

// promiseWayBack checks that a checkpoint has all that was acknowledged, and expects it to stay.
func promiseWayBack(s *site, c *checkpointpb.Checkpoint) {
	then := s.w.storage.instantOf(c)
	for _, part := range then.data.parts() {
		if lost := then.acknowledged[part].without(then.data[part]); !lost.isEmpty() {
			s.w.violate("the backup from before a restore lacks the acknowledged %v of %s", lost, part)
		}
	}
	isRemoved := func(v *checkpointpb.Volume) bool { return v.GetId() != s.volume(v.GetName()).GetId() }
	if !slices.ContainsFunc(c.GetVolumes(), isRemoved) {
		s.waysBack = append(s.waysBack, wayBack{c, s.restores})
	}
}

// checkWaysBack checks that the last five restores of a site, and its first one, can be undone for a week.
func checkWaysBack(s *site) {
	const undoable = 5
	for _, way := range s.waysBack {
		isDisplaced := way.number > 1 && s.restores-way.number >= undoable
		if isDisplaced || time.Since(way.GetTakenAt().AsTime()) > backup.KeepRequested {
			continue
		}
		if why := obstacleOf(s.w, way.Checkpoint); why != "" {
			s.w.violate("workspace %s cannot return to %s, from before a restore: %s", s.workspace, way.GetId(), why)
		}
	}
}

// obstacleOf says why a kept checkpoint cannot bring back the data of its instant, or returns "".
func obstacleOf(w *world, c *checkpointpb.Checkpoint) string {
	if w.tx.Checkpoint(c.GetId()) == nil {
		return "it no longer exists"
	}
	for _, v := range c.GetVolumes() {
		round := w.tx.Copies(v.GetId()).Snapshot(v.GetSnapshotId()).GetRound()
		if v.GetId() != "" && (round == nil || w.storage.filesOf(round) != w.storage.instantOf(c).data[v.GetName()]) {
			return "volume " + v.GetName() + " no longer has its files"
		}
	}
	for _, db := range c.GetDatabases() {
		if why := w.tx.DatabaseObstacle(c, db, time.Now()); why != "" && !db.GetRecord().GetSpec().GetDisposable() {
			return why
		}
	}
	return ""
}

// checkMayDestroy checks that only the user destroys the database of the apps, or one that a backup keeps. A revert also
// destroys the database whose archives its successor has inherited.
func checkMayDestroy(a *attempt, db *databasepb.Database) {
	operation := a.spec.GetOperation()
	isAskedFor := a.spec.EmptiesWorkspace() ||
		(operation == jobpb.Operation_OPERATION_DATABASE_DESTROY && a.job.GetCreatedBy() != "")
	isReverted := updateOf(a).HasFailed() && updateOf(a).GetCheckpointId() == db.GetKeptFor()
	keeper := a.tx.Checkpoint(db.GetKeptFor())
	isLeftToBucket := keeper.GetSavedAt() != nil && time.Since(keeper.GetTakenAt().AsTime()) > backup.KeepRequested
	switch {
	case isAskedFor || db.GetState() != databasepb.State_STATE_READY:
	case db.Name() == databaseName:
		a.violate("%s destroys the database that the app uses", a.name)
	case keeper != nil && !isReverted && !isLeftToBucket:
		a.violate("%s destroys database %s, which backup %s keeps", a.name, db.Name(), db.GetKeptFor())
	}
}

// checkFollowsSuccess checks that a job which follows another one runs only if that has succeeded.
func checkFollowsSuccess(a *attempt) {
	earlier := a.tx.Job(a.spec.GetAfter())
	if earlier == nil {
		return
	}
	if earlier.GetState() != jobpb.State_STATE_SUCCEEDED {
		a.violate("%s runs, although job %s is in %s", a.name, earlier.GetId(), earlier.GetState())
	}
	a.reach("a job after another one")
}

// checkOneWriter checks that no other machine has writable files of the generation that a machine opens.
func checkOneWriter(opening *machine, v *copiespb.Volume) {
	for _, m := range opening.w.machines {
		if r := m.replicas[v.GetId()]; r != nil && r.filesOf == v.GetGeneration() {
			m.w.violate("%s and %s both write to volume %s in one generation", m.name, opening.name, v.GetName())
		}
	}
}
