package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// This file follows rpc/checkpoint, and the backups of package runner.

// takeCheckpoint takes the job's checkpoint, and outlasts a takeover. A restore with force goes on without a volume that
// has no writer, and so does a backup on the machines after it has waited.
func takeCheckpoint(a *attempt) (c *checkpointpb.Checkpoint) {
	if a.isForced() {
		return takeCheckpointOnce(a, true)
	}
	err := a.retry(errs.Conflict, time.Minute, func() { c = takeCheckpointOnce(a, false) })
	if errs.Is(err, errs.Conflict) && a.spec.GetBackup().GetOnMachines() {
		return takeCheckpointOnce(a, true)
	}
	check(err)
	return c
}

func takeCheckpointOnce(a *attempt, skipsBroken bool) *checkpointpb.Checkpoint {
	a.failIfCanceled()
	source := a.world.site(state.CheckpointSource(a.spec))
	c := a.tx.DraftCheckpoint(project, source.workspace)
	if slices.ContainsFunc(c.GetDatabases(), func(db *checkpointpb.Database) bool { return awaitsBaseBackup(db.GetRecord()) }) {
		check(errs.New(errs.Conflict, "a database has no backup in its new repository yet"))
	}
	c.Id = ids.New()
	c.TakenAt = timestamppb.Now()
	if a.spec.KeepsCheckpoint() {
		c.Databases = slices.DeleteFunc(c.Databases, func(db *checkpointpb.Database) bool { return db.GetRecord().IsFormer() })
	}
	record := &commandpb.CheckpointRecord{Fence: a.fence, Checkpoint: c, Rounds: map[string]*copiespb.Round{}}
	now := instant{data: dataset{}, acknowledged: maps.Clone(source.acknowledged), halfness: source.halfness()}
	for _, saved := range c.GetVolumes() {
		v := a.tx.Copies(saved.GetId())
		if v == nil {
			continue
		}
		r := writerOf(a.world, v)
		isBroken := r == nil || !a.tx.IsInUse(v)
		if isBroken && skipsBroken {
			saved.Id = ""
			saved.Failure = "it has no primary machine"
			continue
		}
		if isBroken {
			check(errs.New(errs.Conflict, "volume %s has no primary machine now", v.GetName()))
		}
		record.Rounds[v.GetId()] = r.takeRound(a.world)
		now.data[v.GetName()] = r.files
	}
	for _, db := range c.GetDatabases() {
		db.Lsn = "0/1"
		now.data[db.GetName()] = a.storage.databases[db.GetRecord().GetId()]
	}
	a.storage.instants[c.GetId()] = now
	a.happen("%s: checkpoint %s has %v", a.name, c.GetId(), now.data)
	wasHeld := source.isHeld
	a.call(record)
	if wasHeld && !source.isHeld { // A restore that was committed in between has given up the writes that it replaced.
		for part, writes := range now.acknowledged {
			givenUp := writes.without(source.acknowledged[part])
			now.acknowledged[part] = writes.without(givenUp)
		}
	}
	c = a.tx.Checkpoint(c.GetId())
	if c.GetKept().GetUndo() {
		source.restores++
	}
	return c
}

// awaitsBaseBackup reports whether a database has got another repository, and no backup in that.
func awaitsBaseBackup(db *databasepb.Database) bool {
	return db.GetBackups().GetFullAt() == nil && len(db.GetBackups().GetEarlier()) > 0
}

func backUpOnMachines(a *attempt) {
	c := takeCheckpoint(a)
	if why := a.storage.instantOf(c).halfness; why != "" {
		a.violate("backup %s has half a site: %s", c.GetId(), why)
	}
	target, _, _ := strings.Cut(c.GetTarget(), ":")
	for _, v := range c.GetVolumes() {
		isNeeded := v.GetName() == target || c.GetReason() == backuppb.Reason_REASON_REQUEST
		if v.GetFailure() != "" && isNeeded {
			fail("volume %s: %s", v.GetName(), v.GetFailure())
		}
	}
	a.work("complete the archives")
	switch c.GetReason() {
	case backuppb.Reason_REASON_SCHEDULE:
		a.reach("a scheduled backup on the machines")
	case backuppb.Reason_REASON_REQUEST:
		a.reach("a requested backup on the machines")
	}
}

// backUp goes on after the failure of a volume, and then saves a partial checkpoint.
func backUp(a *attempt) {
	var c *checkpointpb.Checkpoint
	switch work := a.spec.GetBackup(); {
	case work.GetOnMachines():
		backUpOnMachines(a)
		return
	case work.GetCopyOf() != "":
		c = a.tx.CheckpointOf(a.job)
	default:
		c = takeCheckpoint(a)
	}
	request := &checkpointpb.FinishRequest{Fence: a.fence}
	var failures []error
	for _, v := range c.GetVolumes() {
		err := try(func() {
			host := a.tx.Project(project).Volume(a.site.workspace, v.GetName()).Agent()
			if host == a.host.name {
				saveVolume(a, c.GetId(), v.GetName())
			} else {
				a.runPartOn(&jobpb.Target{Host: host}, v.GetName(), &jobpb.CheckpointWork{Id: c.GetId(), Save: true})
			}
		})
		if a.isCanceled {
			check(err)
		}
		if err != nil {
			failures = append(failures, err)
			request.FailedVolumes = append(request.FailedVolumes, v.GetName())
		}
	}
	if len(failures) == 0 || len(failures) < len(c.GetVolumes())+len(c.GetDatabases()) {
		a.call(&commandpb.CheckpointFinish{Request: request})
		checkBackup(a.world, a.tx.Checkpoint(c.GetId()))
	}
	check(failures...)
	if c.GetOriginal() != nil {
		a.reach("the copy of a backup to the bucket")
	}
}

func saveVolume(a *attempt, checkpointID, name string) {
	a.work("save volume " + name)
	saved := a.tx.Checkpoint(checkpointID).Volume(name)
	round := a.tx.Copies(saved.GetId()).Snapshot(saved.GetSnapshotId()).GetRound()
	r := a.host.replicas[saved.GetId()]
	if r == nil || !r.has(round) {
		fail("this machine lacks the snapshot of volume %s", name)
	}
	id := ids.New()
	a.storage.bucket[id] = a.storage.filesOf(round)
	store := a.tx.VolumeBackups(project, a.site.workspace, name).GetSchedule().GetStore()
	a.call(&commandpb.CheckpointSaveVolume{Fence: a.fence, Volume: &checkpointpb.Volume{
		Name: name, BackupId: id, Repository: &checkpointpb.Repository{Store: store},
	}})
}

// dataOfBackup returns what a restore of a saved checkpoint gets.
func dataOfBackup(w *world, c *checkpointpb.Checkpoint) dataset {
	data := dataset{}
	for _, v := range c.GetVolumes() {
		if v.GetBackupId() != "" {
			data[v.GetName()] = w.storage.bucket[v.GetBackupId()]
		}
	}
	for _, db := range c.GetDatabases() {
		data[db.GetName()] = w.storage.instantOf(c).data[db.GetName()]
	}
	return data
}
