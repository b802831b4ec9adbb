package fsm

import (
	"waypoint/api/authpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// This file applies the table of conditions in package state to commands.

// checkConditions refuses an action that a condition of the workspace refuses. It accepts one that only has to wait.
func checkConditions(o *op, ref state.WorkspaceRef, action state.Action, except ...state.Condition) error {
	if callerEndsRestore(o) {
		except = append(except, state.Restoring)
	}
	obstacle := o.Obstacle(ref, action, except...)
	if obstacle == nil || obstacle.Waits {
		return nil
	}
	return errs.New(errs.Conflict, "%s", obstacle.Reason)
}

// checkJobConditions is checkConditions for a job that is being submitted.
func checkJobConditions(o *op, spec *jobpb.Spec, except ...state.Condition) error {
	// The leader's jobs fail when they record a deployment, a database or a volume.
	if o.caller.token == nil || mayEndRestore(o, spec) {
		except = append(except, state.Restoring)
	}
	isByUser := o.caller.kind() == authpb.TokenKind_TOKEN_KIND_USER
	if !isByUser || spec.GetRehearsal() {
		except = append(except, state.InTest)
	}
	// A restored cluster can have a workspace in both conditions, and its import cannot go on before its restore.
	goesOnRestoring := spec.RestoresWorkspace() && o.Unrestored(spec.GetProject(), spec.GetWorkspace())
	obstacle := o.Obstacle(state.WorkspaceOf(spec), state.ActionDeploy)
	endsImport := isByUser && deploysAll(spec) && obstacle != nil && obstacle.EndsWithUp
	if spec.GetImport() != nil || goesOnRestoring || endsImport {
		except = append(except, state.Importing)
	}
	err := checkConditions(o, state.WorkspaceOf(spec), state.ActionOfJob(spec), except...)
	restoresInPlace := spec.RollsBackData() || spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_RESTORE
	if err != nil || !restoresInPlace {
		return err
	}
	return checkConditions(o, state.WorkspaceOf(spec), state.ActionRestore, except...)
}

// deploysAll reports whether a job deploys and releases all apps of its project.
func deploysAll(spec *jobpb.Spec) bool {
	return spec.GetOperation() == jobpb.Operation_OPERATION_UP && spec.GetApp() == ""
}

// cancelStalledUploads cancels the uploads that have waited for a job, if that job has left its condition behind.
func cancelStalledUploads(o *op, ended *jobpb.Job) {
	ref := state.WorkspaceOf(ended.GetSpec())
	if !o.active(nodeVersion7) || !ended.GetSpec().IsExclusive() {
		return
	}
	obstacle := o.Obstacle(ref, state.ActionUpload)
	if obstacle == nil || obstacle.Waits {
		return
	}
	for _, job := range o.UnfinishedJobs(ref.Project, ref.Workspace) {
		if job.GetState() == jobpb.State_STATE_QUEUED && state.ActionOfJob(job.GetSpec()) == state.ActionUpload {
			cancelQueued(o, job, obstacle.Reason)
		}
	}
}

// checkMayHold refuses to begin an atomic update beside an upload or a drain, which have not waited for it. The job
// waits for an upload if the error has the kind Exhausted. It cannot wait for a drain, because drains wait for jobs.
func checkMayHold(o *op, ref state.WorkspaceRef) error {
	if !o.active(nodeVersion7) {
		return nil
	}
	if machine := o.DrainingDataHost(ref); machine != "" {
		return errs.New(errs.Conflict, "machine %s has data of workspace %s and is being drained, so nothing was changed: "+
			`try again when the drain has ended, or run "waypoint machine resume %[1]s"`, machine, ref.Workspace)
	}
	for _, job := range o.UnfinishedJobs(ref.Project, ref.Workspace) {
		if job.GetState() == jobpb.State_STATE_RUNNING && state.ActionOfJob(job.GetSpec()) == state.ActionUpload {
			return errs.New(errs.Exhausted, "job %s uploads files to volume %s, which a revert would take away: "+
				`the update needs it to end, or "waypoint job cancel %[1]s"`, job.GetId(), job.GetSpec().GetVolume())
		}
	}
	return nil
}
