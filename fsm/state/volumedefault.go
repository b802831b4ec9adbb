package state

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/internal/backup"
)

// This file presents what checkpoints have of a volume like the backups of a block.

// VolumeBackups returns the backups of a volume's block, or else those in the cluster's bucket. It returns nil if the
// volume has neither.
func (tx *Tx) VolumeBackups(project, workspace, name string) *volumepb.Backups {
	p := tx.Project(project)
	block := p.BackupsOf(workspace, name)
	if block.On() {
		return block
	}
	b := tx.DefaultBackups(p, p.Volume(workspace, name))
	if b.GetContents() != nil || (block == nil && b.On()) {
		return b
	}
	return block
}

// DefaultBackups returns the backups of a volume in the cluster's bucket, or nil if it cannot have any.
func (tx *Tx) DefaultBackups(p *projectpb.Project, v *deploymentpb.Volume) *volumepb.Backups {
	project, workspace := p.GetName(), v.GetWorkspace()
	if v == nil || tx.Bucket() == nil || tx.IsDisposable(project, workspace) {
		return nil
	}
	// Runners choose the IDs of plain volumes. So the folder has a hash, which differs for a recreated project.
	id := sha256.Sum256(fmt.Appendf(nil, "%d/%s", tx.Predecessor(project).NextGeneration(), v.GetId()))
	name := fmt.Sprintf("%s-%x", v.GetName(), id[:12])
	store := tx.Bucket().Repository(bucketpb.Volumes, project, workspace, name)
	if place, _ := tx.Bucket().PlaceOf(store); bucketpb.FirstPath(place.Name) != name {
		return nil // The volume's name would lead to another folder.
	}
	b := &volumepb.Backups{
		App: &apppb.Ref{Project: project, Workspace: workspace},
		Schedule: &volumepb.Schedule{
			Volume: v.GetName(),
			Store:  store,
			Every:  durationpb.New(backup.Every(tx.Bucket())),
			Keep:   durationpb.New(tx.CheckpointRetention(project, workspace)),
			Image:  volumepb.DefaultImage,
		},
		Off:    p.LeavesOut(workspace, v.GetName()) || tx.Bucket().Trial(),
		Status: &backuppb.Status{Since: tx.backupsBegan()},
	}
	if saved := tx.CheckpointsWith(project, v); len(saved) > 0 {
		newest := saved[len(saved)-1]
		b.Status.BackedUpAt = newest.GetTakenAt()
		b.Status.TestEvery = backup.TestInterval(tx.Bucket(), backup.Bytes(newest))
		if passed := tx.RestoreTest(project, workspace).GetPassedAt(); passed.AsTime().After(saved[0].GetSavedAt().AsTime()) {
			b.Status.TestedAt = passed
		}
		b.Contents = &volumepb.Contents{
			Bytes:    newest.Volume(v.GetName()).GetBytes(),
			Count:    uint32(len(saved)),
			OldestAt: saved[0].GetTakenAt(),
		}
	}
	return b
}

// CheckpointsWith lists the saved checkpoints that have a volume in the cluster's bucket, oldest first.
func (tx *Tx) CheckpointsWith(project string, v *deploymentpb.Volume) []*checkpointpb.Checkpoint {
	isVolume := func(m *checkpointpb.Missing) bool { return m.GetVolume() == v.GetName() }
	return slices.DeleteFunc(tx.OwnCheckpoints(project, v.GetWorkspace()), func(c *checkpointpb.Checkpoint) bool {
		return !c.Volume(v.GetName()).GetRepository().GetStore().GetGateway() || slices.ContainsFunc(c.GetMissing(), isVolume)
	})
}

// CheckpointRetention returns how long the checkpoints of a workspace are kept. Their volumes and databases can
// expire earlier. Before node version 7, a whole checkpoint ends with the first of these.
func (tx *Tx) CheckpointRetention(project, workspace string) time.Duration {
	if tx.Meta().NodeVersion >= 7 {
		return max(backup.Keep, backup.MinKeep(tx.Bucket()))
	}
	keep := backup.Keep
	for _, db := range tx.Databases(&apppb.Ref{Project: project, Workspace: workspace}) {
		if db.GetSpec().Location() != "" {
			keep = min(keep, db.GetSpec().GetBackupKeep().AsDuration())
		}
	}
	for _, b := range tx.Project(project).GetBackups() {
		if b.GoesToBucket() && b.GetApp().GetWorkspace() == workspace {
			keep = min(keep, b.GetSchedule().GetKeep().AsDuration())
		}
	}
	return keep
}

// IsUnusedPlain reports whether a volume of a checkpoint is a plain one to which none of its apps writes.
func (tx *Tx) IsUnusedPlain(c *checkpointpb.Checkpoint, name string) bool {
	isPlain := c.Volume(name).GetId() == "" && c.Volume(name).GetFailure() == ""
	return isPlain && !slices.ContainsFunc(c.GetApps(), func(app *checkpointpb.App) bool {
		return tx.Deployment(app.GetDeploymentId()).GetStorage().Has(name)
	})
}
