package fsm

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// This file has the state machine's part in the journals. Their entries are only in the bucket.

// journalBase records whether the journal goes on from a checkpoint.
func journalBase(o *op, c *commandpb.JournalBase) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	old := o.Checkpoint(c.GetCheckpointId())
	switch {
	case old == nil || proto.Equal(old.GetJournal(), c.GetBase()):
		return unchanged(), nil
	case old.GetJournal() != nil && o.RestoreNeeds(old):
		return nil, errs.New(errs.Conflict, "a restore needs backup %s", old.GetId())
	case c.GetBase() != nil && (old.GetKept() != nil || c.GetBase().GetFolder() != o.Bucket().GetFolder()):
		return nil, errs.New(errs.Conflict, "backup %s does not go to the folder of the journal", old.GetId())
	}
	row := proto.CloneOf(old)
	row.Journal = c.GetBase()
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// journalReport records which journals have trouble, and what all of them have uploaded.
func journalReport(o *op, c *commandpb.JournalReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	row := proto.CloneOf(o.Bucket())
	if row == nil {
		return unchanged(), nil
	}
	row.JournalTroubles = c.GetTroubles()
	if c.GetUploads().GetObjects() > 0 {
		today := o.now.AsTime().Truncate(24 * time.Hour)
		days := state.RecentUploads(row, o.now.AsTime())
		if len(days) == 0 || days[len(days)-1].GetDay().AsTime().Before(today) {
			days = append(days, &journalpb.Uploads{Day: timestamppb.New(today)})
		}
		days[len(days)-1].Objects += c.GetUploads().GetObjects()
		days[len(days)-1].Bytes += c.GetUploads().GetBytes()
		row.JournalUploads = days
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// checkPoint refuses a job's point unless its base is of the same history as the saved checkpoint that the job may read.
func checkPoint(o *op, point *journalpb.Point, c *checkpointpb.Checkpoint) error {
	if point == nil {
		return nil
	}
	base := o.Checkpoint(point.GetBaseId())
	isOfSameHistory := state.WorkspaceOf(base) == state.WorkspaceOf(c) && base.GetProjectGeneration() == c.GetProjectGeneration()
	if base.GetSavedAt() == nil || base.GetJournal() == nil || !isOfSameHistory {
		return errs.New(errs.NotFound, "the journal no longer goes on from backup %s: repeat the command", point.GetBaseId())
	}
	return nil
}

// pointOfPart returns the point that a part of the calling restore must have. A test names a point of its own for the
// comparison, which changes nothing.
func pointOfPart(o *op, part *jobpb.CheckpointWork) (*journalpb.Point, error) {
	whole := o.caller.job.GetSpec()
	switch {
	case part.GetStep() == jobpb.CheckpointWork_STEP_COMPARE && whole.TestsRestore():
		return part.GetPoint(), checkPoint(o, part.GetPoint(), o.Checkpoint(whole.GetCheckpoint().GetId()))
	case whole.RestoresWorkspace():
		return o.RestoreMadeBy(o.caller.job).GetPoint(), nil
	}
	return whole.GetCheckpoint().GetPoint(), nil
}
