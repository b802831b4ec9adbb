package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// The bucket also gets the state from before each update. A backup saves a copy of the update's kept checkpoint, which
// reads the same snapshots. The two rows then expire apart from each other.

// beginCopy gives a new job that saves a kept checkpoint its copy, as if the job had taken it.
func beginCopy(o *op, job *jobpb.Job) error {
	spec := job.GetSpec()
	if spec.GetBackup().GetCopyOf() == "" || !o.active(nodeVersion7) {
		return nil
	}
	if err := o.leaderOnly(); err != nil {
		return err
	}
	kept := proto.CloneOf(o.Checkpoint(spec.GetBackup().GetCopyOf()))
	if state.WorkspaceOf(kept) != state.WorkspaceOf(spec) || !state.AwaitsCopy(o.Tx, kept) {
		return errs.New(errs.Conflict, "backup %s cannot be copied to the bucket", spec.GetBackup().GetCopyOf())
	}
	kept.Kept.Copies++
	state.Put(o.WriteTx, kept)

	row := proto.CloneOf(kept)
	row.Id = job.GetId()
	row.JobId = job.GetId()
	row.Reason = backuppb.Reason_REASON_UPDATE
	row.Original = &checkpointpb.Original{Id: kept.GetId(), Kept: row.GetKept()}
	row.Kept = nil
	state.Put(o.WriteTx, row)
	return nil
}

// checkCopyIsWhole refuses a copy that lacks a volume or a database, as long as another job can try for a whole one.
func checkCopyIsWhole(row *checkpointpb.Checkpoint) error {
	if row.GetOriginal() == nil || !row.GetPartial() || row.GetOriginal().GetKept().GetCopies() >= state.MaxCopyAttempts {
		return nil
	}
	return errs.New(errs.Conflict, "the copy of backup %s is incomplete, so another job tries again", row.GetOriginal().GetId())
}

// endCopying uses up the attempts of a saved copy's original. So a copy that a user forgets does not come back.
func endCopying(o *op, saved *checkpointpb.Checkpoint) {
	original := proto.CloneOf(o.Checkpoint(saved.GetOriginal().GetId()))
	if original.GetKept() != nil {
		original.Kept.Copies = state.MaxCopyAttempts
		state.Put(o.WriteTx, original)
	}
}
