package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
)

// This file lets a backup on the machines end a restore in steps that cannot be finished.

// returnsWholeSite reports whether a job takes all of its workspace back to a kept checkpoint.
func returnsWholeSite(o *op, spec *jobpb.Spec) bool {
	return o.active(nodeVersion8) && spec.RestoreMode() == jobpb.FromMachines && spec.GetCheckpoint().GetRestore().IsWhole()
}

// mayEndRestore reports whether a job may begin although its workspace has only a part of a backup.
func mayEndRestore(o *op, spec *jobpb.Spec) bool {
	return returnsWholeSite(o, spec) && state.UndoObstacle(o.Tx, o.Checkpoint(spec.GetCheckpoint().GetId())) == ""
}

// callerEndsRestore reports whether the calling job is such a job, or reverts its update.
func callerEndsRestore(o *op) bool {
	if update := o.UpdateOf(o.caller.job); update != nil {
		return returnsWholeSite(o, o.Job(update.GetId()).GetSpec())
	}
	return mayEndRestore(o, o.caller.job.GetSpec())
}

// endRestoreByUndo is called when the calling job commits its update.
func endRestoreByUndo(o *op) {
	job := o.caller.job
	project, workspace := job.GetSpec().GetProject(), job.GetSpec().GetWorkspace()
	r := o.WorkspaceRestore(project, workspace)
	if !returnsWholeSite(o, job.GetSpec()) || !r.IsUnfinished() {
		return
	}
	putRestore(o, project, &projectpb.Restore{
		Workspace: workspace, Phase: projectpb.Restore_PHASE_DONE, LostVolumes: r.GetLostVolumes(), LostDatabases: r.GetLostDatabases(),
	})
	for _, other := range o.UnfinishedJobs(project, workspace) {
		if other.GetSpec().RestoresWorkspace() {
			cancelJob(o, other, "job "+job.GetId()+" has ended its restore with another backup")
		}
	}
	for _, v := range o.CopiesOfWorkspace(project, workspace) {
		if v.GetFill().GetJobId() != "" {
			row := proto.CloneOf(v)
			row.Removed = true
			putCopies(o, row)
		}
	}
}
