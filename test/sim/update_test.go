package sim

import (
	"maps"
	"strings"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows the atomic updates of package runner, and the rollbacks of data.

func advanceUpdate(a *attempt, step updatepb.Step) {
	check(a.record(&commandpb.UpdateAdvance{Fence: a.fence, Step: step}))
}

func updateOf(a *attempt) *updatepb.Update { return a.tx.UpdateOf(a.job) }

// atomically holds the workspace while change runs. Unless all of that succeeds, it reverts the update.
func atomically(a *attempt, change func()) {
	_ = a.tolerate(func() { flushVolumes(a) }) // The job only warns.
	var unwell error
	err := try(func() {
		beginHold(a)
		stopApps(a)
		c := takeCheckpoint(a)
		_ = a.tolerate(func() { awaitCopied(a, c) })
		advanceUpdate(a, updatepb.Step_STEP_CHANGE)
		change()
		unwell = a.tolerate(func() { startServing(a) })
		flushVolumes(a)
		advanceUpdate(a, updatepb.Step_STEP_COMMIT)
		noteCommit(a, c)
	})
	if err == nil {
		check(unwell)
		return
	}
	advanceUpdate(a, updatepb.Step_STEP_FAIL)
	if updateOf(a) != nil {
		check(err, try(func() { revert(a) }))
	}
	check(err)
}

// beginHold waits for the uploads that have begun, holds the workspace, and waits for the requests that have begun.
func beginHold(a *attempt) {
	check(a.retry(errs.Exhausted, 10*time.Minute, func() { advanceUpdate(a, updatepb.Step_STEP_BEGIN) }))
	if a.tx.Unrestored(project, a.site.workspace) {
		a.reach("the undo of an unfinished restore")
	}
	a.site.isHeld = true
	a.site.migration = dataset{}
	a.work("drain the requests")
}

// noteCommit updates what the users can rely on. Undo is the checkpoint of the update itself.
func noteCommit(a *attempt, undo *checkpointpb.Checkpoint) {
	s := a.site
	s.isHeld = false
	for part, writes := range s.migration {
		s.acknowledge(part, writes)
	}
	if !a.spec.RollsBackData() {
		return
	}
	before := a.storage.instants[undo.GetId()].data
	for part, wanted := range s.replacement.wanted {
		s.acknowledged[part] = s.acknowledged[part].without(before[part]).with(wanted)
	}
	s.endReplacement()
	if !a.isForced() {
		promiseWayBack(s, undo)
	}
}

// awaitCopied waits until each machine that could take a volume over has its snapshot of a checkpoint.
func awaitCopied(a *attempt, c *checkpointpb.Checkpoint) {
	for _, saved := range c.GetVolumes() {
		if saved.GetId() == "" {
			continue
		}
		awaitCopy(a, saved.GetId())
		awaitVolume(a, saved.GetId(), "the copies", func(v *copiespb.Volume) bool {
			isLost := v.Snapshot(c.GetId()) == nil
			return isLost || v.Holder(v.GetWriter()).GetHolding().GetCopiedCheckpoint() == c.GetId()
		})
	}
}

func startServing(a *attempt) {
	serving := a.site.serving()
	if serving != nil && !a.site.serves() {
		start(a, serving)
	}
}

// revertLeftUpdate reverts the update that another job has left behind.
func revertLeftUpdate(a *attempt) {
	advanceUpdate(a, updatepb.Step_STEP_FAIL)
	if u := updateOf(a); u != nil {
		earlier := time.Duration(u.GetReverts() - 1)
		a.waitUntil(min(earlier*earlier*time.Second, 5*time.Minute), a.mustCancel)
		revert(a)
	}
}

func revert(a *attempt) {
	u := updateOf(a)
	c := a.tx.Checkpoint(u.GetCheckpointId())
	if c.GetId() != u.GetCheckpointId() {
		fail("the checkpoint no longer exists")
	}
	if u.GetPhase() == updatepb.Phase_PHASE_REVERTING {
		stopApps(a)
		returnData(a, keptSource(a, c))
		advanceUpdate(a, updatepb.Step_STEP_RESTART)
		a.site.endReplacement()
	}
	if c == nil || returnReleases(a, c) {
		startServing(a)
	}
	for _, d := range a.site.deployments() {
		if d.GetFence().GetJobId() == u.GetId() {
			destroyDeployment(a, d)
		}
	}
	advanceUpdate(a, updatepb.Step_STEP_END)
	a.site.isHeld = false
	checkReverted(a.site)
	a.reach("the revert of an update")
}

// returnReleases makes the deployment of a checkpoint serve. It reports false if the checkpoint has none.
func returnReleases(a *attempt, c *checkpointpb.Checkpoint) bool {
	for _, saved := range c.GetApps() {
		d := a.tx.Deployment(saved.GetDeploymentId())
		switch {
		case d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED:
			deploy(a)
		case a.site.serving().GetId() != d.GetId():
			release(a, d)
		}
	}
	return len(c.GetApps()) > 0
}

// source is what an atomic update takes a workspace back to.
type source struct {
	*checkpointpb.Checkpoint
	data    dataset
	isWhole bool // its apps come back too, and newer volumes are emptied
	// forVolumes takes a step for the volumes that come from the bucket. It is nil for a source on the machines.
	forVolumes func(jobpb.CheckpointWork_Step)
}

func keptSource(a *attempt, c *checkpointpb.Checkpoint) source {
	return source{Checkpoint: c, data: a.storage.instantOf(c).data, isWhole: true}
}

// returnData takes the volumes and the databases of a held workspace back.
func returnData(a *attempt, from source) {
	if from.forVolumes == nil {
		check(state.CheckSnapshots(a.tx, from.Checkpoint))
	}
	wanted := maps.Clone(from.data)
	snapshotIDs := map[string]string{}
	for _, v := range a.site.volumes() {
		saved, initial := from.Volume(v.GetName()), v.InitialSnapshot()
		switch {
		case saved == nil && from.isWhole && initial != nil:
			snapshotIDs[v.GetId()] = initial.GetId()
			wanted[v.GetName()] = a.storage.filesOf(initial.GetRound())
		case from.forVolumes == nil:
			snapshotIDs[v.GetId()] = saved.GetSnapshotId()
		}
	}
	a.site.beginReplacement("the return to "+from.GetId()+" in update "+updateOf(a).GetId(), wanted)
	var failures []error
	for _, v := range a.site.volumes() {
		if snapshotID := snapshotIDs[v.GetId()]; snapshotID != "" {
			failures = append(failures, try(func() { returnVolume(a, v, snapshotID) }))
		}
	}
	if from.forVolumes != nil {
		a.defersCancel = true // A revert must not begin while a part still replaces files.
		failures = append(failures, try(func() { from.forVolumes(jobpb.CheckpointWork_STEP_INSTALL) }))
		a.defersCancel = false
	}
	for _, saved := range from.GetDatabases() {
		returnDatabase(a, from, saved)
	}
	check(failures...)
}

func returnDatabase(a *attempt, from source, saved *checkpointpb.Database) {
	name, updateID := saved.GetName(), updateOf(a).GetId()
	present := a.site.database(name)
	if present == nil {
		fail("there is no database %s", name)
	}
	isDone := present.IsRestoredBy(wayBackID(updateID, from.Checkpoint, name)) && !present.GetRename().GetPending()
	isUnchanged := saved.GetLsn() != "" && present.GetId() == saved.GetRecord().GetId() && !present.GetRename().GetPending() &&
		a.storage.databases[present.GetId()] == from.data[name]
	if !isDone && !isUnchanged {
		successor := fetchWayBack(a, from, saved, updateID)
		replaceDatabase(a, present, successor)
		startRenamed(a, successor.GetId())
	}
	for _, db := range a.site.databases() {
		isUndone := from.GetJobId() == updateID && db.GetId() == saved.GetRecord().GetId()
		if db.Name() != name && (isUndone || db.IsMadeBy(updateID+"/"+name)) {
			destroyDatabase(a, db)
		}
	}
}

func wayBackID(updateID string, c *checkpointpb.Checkpoint, name string) string {
	return updateID + "/" + name + "/" + c.GetId()
}

// fetchWayBack returns a spare database with the data of a source. That of a revert inherits the archives.
func fetchWayBack(a *attempt, from source, saved *checkpointpb.Database, updateID string) *databasepb.Database {
	name := saved.GetName()
	origin := &databasepb.Origin{Name: name, RestoreId: wayBackID(updateID, from.Checkpoint, name)}
	isRevert := from.GetJobId() == updateID
	for _, db := range a.site.databases() {
		if !isRevert && db.IsRestoredBy(origin.GetRestoreId()) && db.GetRename() == nil {
			return db
		}
	}
	holder := state.ArchiveHolder(a.tx, saved.GetRecord())
	switch {
	case holder == nil && saved.GetRepository() == nil:
		fail("no database has the backups of %s", name)
	case holder == nil:
		origin.Store = saved.GetRepository().GetStore()
	case isRevert:
		origin.Predecessors = holder.Archives()
		origin.Predecessors[len(origin.Predecessors)-1].Until = from.GetTakenAt()
	}
	return createDatabase(a, spareName(name, ids.New()), &databasepb.Spec{Replaced: true, Origin: origin}, from.data[name])
}

func rollBackData(a *attempt) {
	if a.spec.GetCheckpoint().GetRestore() != nil {
		restoreInPlace(a)
		return
	}
	c := a.tx.Checkpoint(a.spec.GetCheckpoint().GetId())
	if c == nil {
		fail("the checkpoint no longer exists")
	}
	check(state.CheckSnapshots(a.tx, c))
	for _, saved := range c.GetDatabases() {
		if obstacle := a.tx.DatabaseObstacle(c, saved, time.Now()); obstacle != "" {
			fail("%s", obstacle)
		}
	}
	goBack(a, keptSource(a, c))
}

// goBack fetches the data of a source while the apps run, and installs it in an atomic update.
func goBack(a *attempt, from source) {
	err := try(func() {
		dropPrefetched(a)
		for _, saved := range from.GetDatabases() {
			fetchWayBack(a, from, saved, a.job.GetId())
		}
		if from.forVolumes != nil {
			from.forVolumes(jobpb.CheckpointWork_STEP_FETCH)
		}
		atomically(a, func() {
			giveUpUnsaved(a, from)
			returnData(a, from)
			if !from.isWhole {
				return
			}
			if why := a.storage.instantOf(from.Checkpoint).halfness; why != "" {
				a.violate("a rollback returns to half a site: %s", why)
			}
			_ = a.tolerate(func() { returnReleases(a, from.Checkpoint) })
		})
		if from.isWhole && len(from.GetApps()) == 0 {
			destroyApps(a)
		}
	})
	dropPrefetched(a)
	if err != nil && from.forVolumes != nil {
		_ = try(func() { from.forVolumes(jobpb.CheckpointWork_STEP_DISCARD) }) // The job only warns.
	}
	check(err)
}

// giveUpUnsaved notes that a restore with force replaces volumes which its own checkpoint lacks.
func giveUpUnsaved(a *attempt, from source) {
	for _, v := range a.tx.CheckpointOf(a.job).GetVolumes() {
		if v.GetFailure() != "" && (from.isWhole || from.Volume(v.GetName()) != nil) {
			a.site.giveUp(v.GetName(), content{})
		}
	}
}

// dropPrefetched destroys the databases that a rollback has fetched, and has not used.
func dropPrefetched(a *attempt) {
	for _, db := range a.site.databases() {
		if strings.Contains(db.GetSpec().GetOrigin().GetRestoreId(), "/") && db.IsFormer() && db.GetRename() == nil {
			destroyDatabase(a, db)
		}
	}
}
