package fsm

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
)

// This file lets the backups of a workspace expire, in the bucket and on the machines. That happens when another backup
// has been made, so nothing expires while backups fail.

func thinningOf(o *op, project, workspace string) backup.Thinning {
	isUnsaved := func(c *checkpointpb.Checkpoint) bool { return c.GetSavedAt() == nil }
	return backup.Thinning{
		Saved:          slices.DeleteFunc(o.Checkpoints(project, workspace), isUnsaved),
		Named:          o.Bucket().GetManifestCheckpoints(),
		Keep:           o.CheckpointRetention(project, workspace),
		BeforeVersion7: !o.active(nodeVersion7),
	}
}

// thinCheckpoints deletes the surplus checkpoints of a workspace. Later backups delete restic's snapshots of them.
func thinCheckpoints(o *op, project, workspace string) {
	for _, c := range thinningOf(o, project, workspace).Surplus() {
		if !o.RestoreNeeds(c) {
			deleteCheckpoint(o, c)
		}
	}
	if !o.active(nodeVersion7) {
		return
	}
	for _, db := range o.Databases(&apppb.Ref{Project: project, Workspace: workspace}) {
		if location := db.GetSpec().Location(); location != "" {
			expireRepository(o, state.WorkspaceOf(db.GetApp()), location, db.GetSpec().GetBackupKeep().AsDuration())
		}
	}
	for _, b := range o.Project(project).GetBackups() {
		if b.GoesToBucket() && b.GetApp().GetWorkspace() == workspace {
			expireRepository(o, state.WorkspaceOf(b.GetApp()), b.Repository().Location(), b.GetSchedule().GetKeep().AsDuration())
		}
	}
	expireOnMachines(o, project, workspace)
}

// expireRepository takes a volume or a database out of the checkpoints that are older than its own block allows. Their
// other parts stay.
func expireRepository(o *op, ref state.WorkspaceRef, location string, keep time.Duration) {
	for _, c := range thinningOf(o, ref.Project, ref.Workspace).Expired(location, max(keep, backup.MinKeep(o.Bucket()))) {
		if o.RestoreNeeds(c) {
			continue
		}
		row := proto.CloneOf(c)
		row.Partial = true
		for _, v := range row.GetVolumes() {
			if v.GetRepository().GetStore().Location() == location {
				v.Repository, v.BackupId, v.Bytes = nil, "", 0
				row.LeftOut = append(row.LeftOut, "volume "+v.GetName()+" (its backup has expired)")
			}
		}
		for _, db := range row.GetDatabases() {
			if db.GetRepository().GetStore().Location() == location {
				db.Repository, db.Bytes = nil, 0
				row.LeftOut = append(row.LeftOut, "database "+db.GetName()+" (its backup has expired)")
			}
		}
		if len(row.Stores()) == 0 {
			deleteCheckpoint(o, c)
		} else {
			state.Put(o.WriteTx, row)
		}
	}
}

// markShrinking compares a checkpoint that is being saved with the whole one before it. It changes row.
func markShrinking(o *op, row *checkpointpb.Checkpoint) {
	var earlier *checkpointpb.Checkpoint
	for _, c := range o.OwnCheckpoints(row.GetProject(), row.GetWorkspace()) {
		if !c.GetPartial() && c.GetTakenAt().AsTime().Before(row.GetTakenAt().AsTime()) {
			earlier = c
		}
	}
	row.Shrunk = backup.Shrunk(row, earlier)
	if len(row.GetShrunk()) > 0 {
		earlier = proto.CloneOf(earlier)
		earlier.PrecedesShrinking = true
		state.Put(o.WriteTx, earlier)
	}
}

// expireOnMachines deletes the kept checkpoints of backups and restores whose time is over. The newest backup of each
// kind stays, but the state from before a restore does not, because a database may be kept for it.
func expireOnMachines(o *op, project, workspace string) {
	byReason := map[backuppb.Reason][]*checkpointpb.Checkpoint{}
	for _, c := range state.KeptCheckpoints(o.Tx, project, workspace) {
		if !c.GetKept().IsOpen() {
			byReason[c.GetReason()] = append(byReason[c.GetReason()], c)
		}
	}
	discard := func(c *checkpointpb.Checkpoint) {
		if jobNeedingCheckpoint(o, c) == "" {
			discardCheckpoint(o, c)
		}
	}
	for i, c := range byReason[backuppb.Reason_REASON_SCHEDULE] {
		if i > 0 && o.now.AsTime().Sub(c.GetTakenAt().AsTime()) > backup.KeepScheduled {
			discard(c)
		}
	}
	for _, reason := range []backuppb.Reason{backuppb.Reason_REASON_REQUEST, backuppb.Reason_REASON_RESTORE} {
		stays := stillRequested(o, byReason[reason])
		for i, c := range byReason[reason] {
			isNewestRequest := i == 0 && reason == backuppb.Reason_REASON_REQUEST
			if !stays[c.GetId()] && !isNewestRequest {
				discard(c)
			}
		}
	}
}

// stillRequested is backup.StillRequested for checkpoints, newest first. The result has their IDs.
func stillRequested(o *op, list []*checkpointpb.Checkpoint) map[string]bool {
	var times []time.Time
	for _, c := range list {
		times = append(times, c.GetTakenAt().AsTime())
	}
	stays := map[string]bool{}
	for i, isKept := range backup.StillRequested(times, o.now.AsTime()) {
		stays[list[i].GetId()] = isKept
	}
	return stays
}

// makeRoomForSnapshot drops the oldest snapshots of scheduled backups while a volume has many. It changes v.
func makeRoomForSnapshot(o *op, v *copiespb.Volume) {
	const crowded = maxSnapshots - 12 // The rest is for takeovers and running jobs.
	for len(v.GetSnapshots()) >= crowded {
		oldest := slices.IndexFunc(v.GetSnapshots(), func(s *copiespb.Snapshot) bool {
			return s.GetKind() == copiespb.Snapshot_KIND_SCHEDULE && v.MayEvict(s) && jobNeeding(o, v)(s) == ""
		})
		if oldest < 0 {
			return
		}
		v.Snapshots = slices.Delete(v.Snapshots, oldest, oldest+1)
	}
}
