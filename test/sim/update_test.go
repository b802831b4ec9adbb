package sim

import (
	"strings"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
	"waypoint/internal/ids"
)

// This file follows the atomic updates of package runner, and the rollbacks of data.

func advanceUpdate(a *attempt, step updatepb.Step) {
	check(a.record(&commandpb.UpdateAdvance{Fence: a.fence, Step: step}))
}

func updateOf(a *attempt) *updatepb.Update { return a.tx.UpdateOf(a.job) }

// atomically holds the workspace while change runs. Unless all of that succeeds, it reverts the update.
func atomically(a *attempt, change func()) {
	flushVolumes(a)
	err := try(func() {
		beginHold(a)
		stopApps(a)
		c := takeCheckpoint(a)
		awaitCopied(a, c)
		advanceUpdate(a, updatepb.Step_STEP_CHANGE)
		change()
		startServing(a)
		flushVolumes(a)
		advanceUpdate(a, updatepb.Step_STEP_COMMIT)
		noteCommit(a, c)
	})
	if err == nil {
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
}

// awaitCopied waits until each machine that could take a volume over has its snapshot of a checkpoint.
func awaitCopied(a *attempt, c *checkpointpb.Checkpoint) {
	for _, saved := range c.GetVolumes() {
		if saved.GetId() == "" {
			continue
		}
		awaitCopy(a, saved.GetId())
		awaitVolume(a, saved.GetId(), "the copies", func(v *copiespb.Volume) bool {
			isLost := handover.FindSnapshot(v, c.GetId()) == nil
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
		returnData(a, c)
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

// returnData takes the volumes and the databases of a held workspace back to a checkpoint.
func returnData(a *attempt, c *checkpointpb.Checkpoint) {
	check(state.CheckSnapshots(a.tx, c))
	a.site.beginReplacement("the return to checkpoint "+c.GetId(), a.storage.instants[c.GetId()].data)
	var failures []error
	for _, v := range a.site.volumes() {
		snapshotID := c.Volume(v.GetName()).GetSnapshotId()
		if c.Volume(v.GetName()) == nil {
			snapshotID = v.InitialSnapshot().GetId()
		}
		if snapshotID != "" {
			failures = append(failures, try(func() { returnVolume(a, v, snapshotID) }))
		}
	}
	for _, saved := range c.GetDatabases() {
		returnDatabase(a, c, saved)
	}
	check(failures...)
}

func returnDatabase(a *attempt, c *checkpointpb.Checkpoint, saved *checkpointpb.Database) {
	name, updateID := saved.GetName(), updateOf(a).GetId()
	present := a.site.database(name)
	if present == nil {
		fail("there is no database %s", name)
	}
	isDone := present.IsRestoredBy(wayBackID(updateID, c, name)) && !present.GetRename().GetPending()
	isUnchanged := present.GetId() == saved.GetRecord().GetId() && !present.GetRename().GetPending() &&
		a.storage.databases[present.GetId()] == a.storage.instants[c.GetId()].data[name]
	if !isDone && !isUnchanged {
		successor := fetchWayBack(a, c, name, updateID)
		replaceDatabase(a, present, successor)
		startRenamed(a, successor.GetId())
	}
	for _, db := range a.site.databases() {
		isUndone := c.GetJobId() == updateID && db.GetId() == saved.GetRecord().GetId()
		if db.Name() != name && (isUndone || db.IsMadeBy(updateID+"/"+name)) {
			destroyDatabase(a, db)
		}
	}
}

func wayBackID(updateID string, c *checkpointpb.Checkpoint, name string) string {
	return updateID + "/" + name + "/" + c.GetId()
}

// fetchWayBack returns a spare database with the data of a checkpoint.
func fetchWayBack(a *attempt, c *checkpointpb.Checkpoint, name, updateID string) *databasepb.Database {
	restoreID := wayBackID(updateID, c, name)
	for _, db := range a.site.databases() {
		if c.GetJobId() != updateID && db.IsRestoredBy(restoreID) && db.GetRename() == nil {
			return db
		}
	}
	spec := &databasepb.Spec{Replaced: true, Origin: &databasepb.Origin{Name: name, RestoreId: restoreID}}
	return createDatabase(a, spareName(name, ids.New()), spec, a.storage.instants[c.GetId()].data[name])
}

func rollBackData(a *attempt) {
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
	err := try(func() {
		dropPrefetched(a)
		for _, saved := range c.GetDatabases() {
			fetchWayBack(a, c, saved.GetName(), a.job.GetId())
		}
		atomically(a, func() {
			returnData(a, c)
			if why := a.storage.instants[c.GetId()].halfness; why != "" {
				a.violate("a rollback returns to half a site: %s", why)
			}
			returnReleases(a, c)
		})
		if len(c.GetApps()) == 0 {
			destroyApps(a)
		}
	})
	dropPrefetched(a)
	check(err)
}

// dropPrefetched destroys the databases that a rollback has fetched, and has not used.
func dropPrefetched(a *attempt) {
	for _, db := range a.site.databases() {
		if strings.Contains(db.GetSpec().GetOrigin().GetRestoreId(), "/") && db.IsFormer() && db.GetRename() == nil {
			destroyDatabase(a, db)
		}
	}
}
