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
