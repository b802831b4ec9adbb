package fsm_test

import (
	"slices"
	"testing"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// newBackingUp has a bucket, and an app with the volume "data", which has copies. The job "up" still runs.
func newBackingUp(t *testing.T) *machine {
	m := newStores(t).withCopies("data")
	m.ok(m.deployCopies("d1", "", "data"))
	m.ok(m.do(bucketWithFolder("folder")))
	return m
}

// beginBackup starts a backup, which takes a checkpoint with the job's ID. It returns the job's token.
func (m *machine) beginBackup(id string) string {
	m.Helper()
	m.pass(time.Hour)
	job := m.startAlone(id, specOfWorkspace(jobpb.Operation_OPERATION_WORKSPACE_BACKUP))
	record := m.checkpointBy(id, id, 1)
	record.Checkpoint.TakenAt = m.stamp()
	m.ok(m.as(job, record))
	return job
}

func saveVolume(job, name string) *commandpb.CheckpointSaveVolume {
	saved := &checkpointpb.Volume{Name: name, BackupId: "restic-" + job, Bytes: 42, Repository: &checkpointpb.Repository{}}
	return &commandpb.CheckpointSaveVolume{Fence: fenceOf(job, 1), Volume: saved}
}

func finishBackup(job string, failedVolumes ...string) *commandpb.CheckpointFinish {
	return &commandpb.CheckpointFinish{Request: &checkpointpb.FinishRequest{Fence: fenceOf(job, 1), FailedVolumes: failedVolumes}}
}

func (m *machine) endBackup(id string) {
	m.Helper()
	m.ok(m.as(node1, &commandpb.JobFinish{Fence: fenceOf(id, 1), State: jobpb.State_STATE_SUCCEEDED}))
}

// saveBackup makes a whole backup.
func (m *machine) saveBackup(id string) {
	m.Helper()
	job := m.beginBackup(id)
	m.ok(m.as(job, saveVolume(id, "data")))
	m.ok(m.as(job, finishBackup(id)))
	m.endBackup(id)
}

func TestABackupIsSavedOnlyWithTheFilesOfItsVolumes(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	job := m.beginBackup("b")
	m.refused(errs.Conflict, m.as(job, finishBackup("b")))
	m.refused(errs.Conflict, m.as(job, saveVolume("b", "unknown")))
	m.ok(m.as(job, saveVolume("b", "data")), "b")
	m.ok(m.as(job, finishBackup("b")), "b")
	m.refused(errs.Conflict, m.as(job, saveVolume("b", "data")))
	m.endBackup("b")

	saved := m.store.Read().WorkspaceBackup("shop", "default").Saved
	if volume := saved.Volume("data"); saved.GetFolder() != "folder" || volume.GetBackupId() != "restic-b" || volume.GetBytes() != 42 {
		t.Errorf("the backup is %v", saved)
	}
	if snapshots := m.copies("data").GetSnapshots(); len(snapshots) > 0 {
		t.Errorf("the backup has left %v", snapshots)
	}
}

func TestAPartialBackupDoesNotTakeThePlaceOfAWholeOne(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	m.saveBackup("whole")
	m.ok(m.as(m.beginBackup("partial"), finishBackup("partial", "data")))
	b := m.store.Read().WorkspaceBackup("shop", "default")
	if b.Saved.GetId() != "whole" || !slices.Contains(b.Partial.GetLeftOut(), "volume data (its backup has failed)") {
		t.Errorf("the whole backup is %v, and the partial one %v", b.Saved, b.Partial)
	}
}

func TestABackupIsNotSavedIfTheBucketHasChangedMeanwhile(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	job := m.beginBackup("b")
	m.ok(m.as(job, saveVolume("b", "data")))
	m.pass(time.Second)
	m.ok(m.do(bucketWithFolder("another")))
	m.refused(errs.Conflict, m.as(job, finishBackup("b")))
}

func TestABackupNamesTheVolumesThatADeploymentHasLeftOut(t *testing.T) {
	m := newBackingUp(t)
	leaveOut := func(job string, volumes ...string) *commandpb.VolumesLeaveOut {
		return &commandpb.VolumesLeaveOut{Request: &checkpointpb.LeaveOutRequest{Fence: fenceOf(job, 1), Volumes: volumes}}
	}
	m.ok(m.asUp(leaveOut("up", "data", "cache")))
	m.ok(m.asUp(leaveOut("up", "data")))
	if project := m.store.Read().Project("shop"); project.LeavesOut("default", "cache") || project.LeavesOut("staging", "data") {
		t.Errorf("the project leaves out %v", project.GetLeftOutVolumes())
	}
	m.endUp()

	job := m.beginBackup("b")
	m.refused(errs.PermissionDenied, m.as(job, leaveOut("b")))
	m.ok(m.as(job, finishBackup("b")))
	if c := m.store.Read().Checkpoint("b"); c.GetPartial() || !slices.Contains(c.GetLeftOut(), "volume data (backup = false)") {
		t.Errorf("the backup is %v", c)
	}
}

func TestTheNewestBackupAndTheOneInTheManifestCannotBeForgotten(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	for _, id := range []string{"old", "named", "newest"} {
		m.saveBackup(id)
	}
	m.ok(m.lead(&commandpb.ManifestReport{Folder: "folder", CheckpointIds: []string{"named"}}))
	forget := func(ids ...string) *commandpb.Result { return m.do(&commandpb.CheckpointsForget{Ids: ids}) }
	m.refused(errs.Conflict, forget("old", "newest"))
	m.refused(errs.Conflict, forget("old", "named"))
	m.refused(errs.NotFound, forget("old", "unknown"))
	m.ok(forget("old", "old"))
	if left := m.store.Read().Checkpoints("shop", "default"); len(left) != 2 || m.store.Read().Checkpoint("old") != nil {
		t.Errorf("the backups are %v", left)
	}
}

func TestTheWeeklyTestOfAWorkspaceCanBeTurnedOffAndOn(t *testing.T) {
	m := newBackingUp(t)
	m.refused(errs.NotFound, m.do(&commandpb.RestoreTestSet{Project: "shop", Workspace: "unknown", Off: true}))
	for _, off := range []bool{true, false} {
		set := &commandpb.RestoreTestSet{Project: "shop", Workspace: "default", Off: off}
		m.ok(m.do(set))
		m.unchanged(m.do(set))
		if got := m.store.Read().WorkspaceBackup("shop", "default").TestOff; got != off {
			t.Errorf("TestOff is %v, want %v", got, off)
		}
	}
}
