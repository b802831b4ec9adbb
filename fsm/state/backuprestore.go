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
	for _, job := range tx.UnfinishedJobs(c.GetProject(), c.GetWorkspace()) {
		work := job.GetSpec().GetCheckpoint()
		if (work.GetRestore() != nil && work.GetId() == c.GetId()) || work.GetPoint().GetBaseId() == c.GetId() {
			return true
		}
	}
	return slices.ContainsFunc(tx.Project(c.GetProject()).GetRestores(), func(r *projectpb.Restore) bool {
		job := tx.Job(r.GetJobId())
		readsIt := r.GetCheckpointId() == c.GetId() || r.GetPoint().GetBaseId() == c.GetId()
		return readsIt && (r.IsUnfinished() || job != nil && !JobEnded(job))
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

// IsOfFormerProject reports whether a checkpoint is of a destroyed project whose data the present one has not inherited.
func (tx *Tx) IsOfFormerProject(c *checkpointpb.Checkpoint) bool {
	return c.GetProjectGeneration() < tx.Predecessor(c.GetProject()).GetInheritance().GetVolumesSince()
}

// KeptSettings returns what a checkpoint's workspace had when it was destroyed next, or nil if it was not.
func (tx *Tx) KeptSettings(c *checkpointpb.Checkpoint) *checkpointpb.Settings {
	for _, later := range tx.Checkpoints(c.GetProject(), c.GetWorkspace()) {
		isLater := !later.GetTakenAt().AsTime().Before(c.GetTakenAt().AsTime())
		if isLater && later.GetSettings() != nil {
			return later.GetSettings()
		}
	}
	return nil
}

// eachSealedOfSettings is the part of eachSealed for the settings of a checkpoint.
func eachSealedOfSettings(c *checkpointpb.Checkpoint, each func(sealed *[]byte, aad []byte)) {
	for _, v := range c.GetSettings().GetVariables() {
		each(&v.Sealed, ConfigAAD(v.GetScope(), v.GetName()))
	}
	for _, v := range c.GetSettings().GetProjectVariables() {
		each(&v.Sealed, ProjectVariableAAD(c.GetProject(), v.GetName()))
	}
	for _, secret := range c.GetSettings().GetSecrets() {
		for _, v := range secret.GetValues() {
			each(&v.Sealed, GeneratedSecretAAD(c.GetProject(), c.GetWorkspace()))
		}
	}
}
