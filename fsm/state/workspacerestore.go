package state

import (
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
)

// WorkspaceRestore returns the newest restore of a workspace, or nil.
func (tx *Tx) WorkspaceRestore(project, workspace string) *projectpb.Restore {
	return tx.Project(project).RestoreOf(workspace)
}

// Unrestored reports whether a workspace waits for data from its backups. Nothing may start in it then, and its backups
// must stay as they are.
func (tx *Tx) Unrestored(project, workspace string) bool {
	return tx.WorkspaceRestore(project, workspace).GetPhase() == projectpb.Restore_PHASE_INCOMPLETE
}

// RestoreNeeds reports whether a restore reads a checkpoint, or will when it goes on.
func (tx *Tx) RestoreNeeds(c *checkpointpb.Checkpoint) bool {
	return slices.ContainsFunc(tx.Project(c.GetProject()).GetRestores(), func(r *projectpb.Restore) bool {
		job := tx.Job(r.GetJobId())
		return r.GetCheckpointId() == c.GetId() && (r.IsUnfinished() || job != nil && !JobEnded(job))
	})
}

// RestoreMadeBy returns the restore on which a job or a part of a job works, or nil.
func (tx *Tx) RestoreMadeBy(job *jobpb.Job) *projectpb.Restore {
	spec := tx.WholeOf(job)
	r := tx.WorkspaceRestore(spec.GetProject(), spec.GetWorkspace())
	if !spec.RestoresWorkspace() || r.GetCheckpointId() != spec.GetCheckpoint().GetId() {
		return nil
	}
	return r
}

// RepositoryAAD returns the associated data that the secrets of a checkpoint's repositories are sealed with.
func RepositoryAAD(checkpointID string) []byte {
	return []byte("checkpoint-repository/" + checkpointID)
}
