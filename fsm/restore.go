package fsm

import (
	"cmp"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

// This file has the state machine's part in "waypoint restore", whose jobs go back within an atomic update.

// checkRestoreInPlace refuses a restore whose source the workspace does not have.
func checkRestoreInPlace(o *op, spec *jobpb.Spec) error {
	work := spec.GetCheckpoint().GetRestore()
	name := "backup " + cmp.Or(spec.GetCheckpoint().GetId(), work.GetSourceId())
	c := state.RestoreSource(o.Tx, spec)
	if c == nil {
		return notFound(name)
	}
	if spec.RestoreMode().ReadsBucket() {
		return checkMayRestore(o, spec, c)
	}
	object := access.Object{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	err := o.authorize([]subject{
		{right: policypb.Right_RIGHT_READ_SECRETS, object: object, row: name},
		{right: policypb.Right_RIGHT_EXEC, object: object, row: name},
	})
	return cmp.Or(err, state.CheckSnapshots(o.Tx, c))
}

// recordRecreatedVolume records the plain volume that a part of a restore has made in the place of a deleted one.
// Volumes with copies have their records already.
func recordRecreatedVolume(o *op, work *jobpb.RestoreWork, made *deploymentpb.Volume) (*commandpb.Result, error) {
	spec := o.caller.job.GetSpec()
	switch {
	case made.GetHasCopies():
		return unchanged(), nil
	case !work.GetRecreates() || made.GetName() != work.GetVolume():
		return nil, errs.New(errs.Conflict, "the restore does not wait for such a volume %q", made.GetName())
	case o.Project(spec.GetProject()).Volume(spec.GetWorkspace(), made.GetName()) != nil:
		return nil, errs.New(errs.AlreadyExists, "workspace %s has a volume %s already", spec.GetWorkspace(), made.GetName())
	}
	return done(), recordPlainVolume(o, made.GetName(), made)
}

// stopInstalling is called before a restore reverts its own update. A part that it has given up on must not replace files
// after that. If one still runs, the revert is left to another job, which waits for it.
func stopInstalling(o *op, whole *jobpb.Job) error {
	if !whole.GetSpec().RestoreMode().FetchesInPlace() {
		return nil
	}
	for _, job := range o.UnfinishedJobs(whole.GetSpec().GetProject(), whole.GetSpec().GetWorkspace()) {
		if job.GetSpec().GetPartOf().GetJobId() == whole.GetId() && job.GetState() == jobpb.State_STATE_RUNNING {
			return errs.New(errs.Conflict, "job %s still replaces the files of volume %s", job.GetId(), job.GetSpec().GetVolume())
		}
	}
	cancelParts(o, whole)
	return nil
}

// noteReplacement records when two databases have served, and ties the former one to the backup that the calling
// restore has made of it. It changes both.
func noteReplacement(o *op, former, successor *databasepb.Database) {
	isRevert := successor.GetInUseSince() == nil && len(successor.GetSpec().GetOrigin().GetPredecessors()) > 0
	successor.InUseSince = o.now
	if earlier := successor.GetSpec().GetOrigin().GetPredecessors(); isRevert { // It goes on with their history.
		original := o.Database(earlier[len(earlier)-1].GetDatabaseId())
		successor.InUseSince = cmp.Or(original.GetInUseSince(), original.GetCreatedAt(), o.now)
	}
	successor.InUseUntil = nil
	successor.KeptFor = ""
	former.InUseUntil = o.now
	job := o.caller.job
	before := o.CheckpointOf(job)
	for _, c := range o.OwnCheckpoints(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace()) {
		if c.GetForJobId() != "" && c.GetForJobId() == job.GetId() {
			before = c
		}
	}
	saved := before.Database(former.Name())
	isOfThisRestore := before.GetKept().IsOpen() || before.GetForJobId() != ""
	// Redis has no position, so only a backup in the bucket has its data.
	hasData := saved.GetLsn() != "" || (saved.GetRepository() != nil && o.active(nodeVersion9))
	isInBackup := isOfThisRestore && saved.GetRecord().GetId() == former.GetId() && hasData
	if work := job.GetSpec().GetCheckpoint().GetRestore(); work != nil && !work.GetForce() && isInBackup {
		former.KeptFor = before.GetId()
	}
}

// checkStillDispensable keeps a job of the leader from destroying a database that is needed. That job has only the
// database's name, which another one may have got since the leader has decided.
func checkStillDispensable(o *op, db *databasepb.Database) error {
	job := o.caller.job
	isOfLeader := job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_DATABASE_DESTROY && job.GetCreatedBy() == ""
	hasBegun := db.GetState() == databasepb.State_STATE_DESTROYING
	if !o.active(nodeVersion7) || !isOfLeader || hasBegun || state.IsDispensable(o.Tx, db, o.now.AsTime()) {
		return nil
	}
	return errs.New(errs.Conflict, "database %s is needed again, so it stays", db.Name())
}

// checkAfter refuses a job that is to follow one which does not exist, or has not succeeded.
func checkAfter(o *op, spec *jobpb.Spec) error {
	if spec.GetAfter() == "" || !o.active(nodeVersion7) {
		return nil
	}
	earlier := o.Job(spec.GetAfter())
	switch {
	case earlier == nil || state.WorkspaceOf(earlier.GetSpec()) != state.WorkspaceOf(spec):
		return notFound("job " + spec.GetAfter())
	case state.JobEnded(earlier) && earlier.GetState() != jobpb.State_STATE_SUCCEEDED:
		return errs.New(errs.Conflict, "%s", failedFirst(earlier))
	}
	return nil
}

// cancelFollowers cancels the jobs that have waited for the success of one which has failed.
func cancelFollowers(o *op, ended *jobpb.Job) {
	if !o.active(nodeVersion7) || ended.GetState() == jobpb.State_STATE_SUCCEEDED {
		return
	}
	for _, job := range o.UnfinishedJobs(ended.GetSpec().GetProject(), ended.GetSpec().GetWorkspace()) {
		if job.GetSpec().GetAfter() == ended.GetId() {
			cancelJob(o, job, failedFirst(ended))
		}
	}
}

func failedFirst(job *jobpb.Job) string {
	return "job " + job.GetId() + " (" + job.GetSpec().Verb() + ") had to succeed first, and has not: " + job.GetError()
}
