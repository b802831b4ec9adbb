package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/historypb"
	"waypoint/api/journalpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
)

// backupChoice finds what "waypoint backup restore" brings back.
type backupChoice struct {
	*backupRestore
	source  *cli.Selection
	saved   []*checkpointpb.Checkpoint // of the source, oldest first
	earlier *projectpb.Restore         // the last restore of the target, or nil
}

// find returns the state that the user or an unfinished restore names, and otherwise that which the cluster chooses. It
// returns no checkpoint if the user only gives up data that has no backup.
func (b backupChoice) find(ctx context.Context, env *cli.Env, cc cli.Conn) (*checkpointpb.Checkpoint, *journalpb.Point, error) {
	switch {
	case b.id != "":
		return b.lookUp(b.id, nil)
	case b.startEmpty && b.until == nil && b.as == "" && b.earlier.ServesWithLosses():
		return nil, nil, nil
	case b.until == nil && b.earlier.IsUnfinished() && b.earlier.GetCheckpointId() != "":
		return b.lookUp(b.earlier.GetCheckpointId(), b.earlier.GetPoint())
	case len(b.saved) == 0:
		return nil, nil, b.checkStartsEmpty()
	}
	plan, err := planRestore(ctx, env, cc, b.source, &historypb.PlanRequest{At: b.until, As: b.as, InBucket: true})
	switch {
	case errs.Is(err, errs.Unimplemented):
		return b.newestOfOldServers()
	case err != nil:
		return nil, nil, err
	case plan.GetJournalError() != "":
		return nil, nil, errs.New(errs.Conflict, "%s; for the last backup without the journal, name its ID, %s",
			plan.GetJournalError(), plan.CheckpointID())
	case plan.GetJournalLimit() != "":
		fmt.Fprintf(env.Stderr, "Later writes may be missing: %s.\n", output.Escape(plan.GetJournalLimit()))
	}
	c, point, err := b.lookUp(plan.CheckpointID(), plan.GetPoint())
	if !c.IsWhole() {
		return nil, nil, b.errNoWhole()
	}
	if c != nil && point != nil {
		c.Apps = plan.GetBackup().GetApps()
		fmt.Fprintln(env.Stderr, "The workspace is gone, so it also gets the changes that the journal has after its backup.")
	}
	return c, point, err
}

// lookUp returns the backup with an ID. For a point, it returns the point's base with that ID, and with the point's time.
func (b backupChoice) lookUp(id string, point *journalpb.Point) (*checkpointpb.Checkpoint, *journalpb.Point, error) {
	listed := cmp.Or(point.GetBaseId(), id)
	at := slices.IndexFunc(b.saved, func(c *checkpointpb.Checkpoint) bool {
		return strings.EqualFold(c.GetId(), listed) || strings.EqualFold(c.GetOriginal().GetId(), listed)
	})
	if at < 0 {
		return nil, nil, b.errNoSuch()
	}
	c := proto.CloneOf(b.saved[at])
	if point != nil {
		c.Id = id
		c.TakenAt = point.GetTakenAt()
		c.Inexact = point.GetInexact()
	}
	return c, point, nil
}

// newestOfOldServers is for servers before release 0.6, which cannot choose for this command.
func (b backupChoice) newestOfOldServers() (*checkpointpb.Checkpoint, *journalpb.Point, error) {
	var newest *checkpointpb.Checkpoint
	for _, c := range b.saved {
		isTooNew := b.until != nil && c.GetTakenAt().AsTime().After(b.until.AsTime())
		if !isTooNew && c.IsWhole() && (len(c.GetApps()) > 0 || len(newest.GetApps()) == 0) {
			newest = c
		}
	}
	switch {
	case newest != nil:
		return newest, nil, nil
	case slices.ContainsFunc(b.saved, (*checkpointpb.Checkpoint).GetPartial):
		return nil, nil, b.errNoWhole()
	}
	return nil, nil, b.errNoSuch()
}

func (b backupChoice) errNoSuch() error {
	return errs.New(errs.NotFound, `workspace %s has no such backup: see "waypoint backup list"`, b.source.Workspace)
}

func (b backupChoice) errNoWhole() error {
	return errs.New(errs.NotFound, "workspace %s has no such backup with all of its data: "+
		`name a partial one by its ID from "waypoint backup list"`, b.source.Workspace)
}

// checkStartsEmpty is for a workspace without any backup.
func (b backupChoice) checkStartsEmpty() error {
	switch {
	case !b.earlier.IsUnfinished():
		return errs.New(errs.NotFound, `workspace %s has no backups: see "waypoint backup status"`, b.source.Workspace)
	case !b.startEmpty:
		return errs.New(errs.NotFound, "workspace %s has no backups: to deploy it without its data, "+
			`add -start-empty, and then run "waypoint up"`, b.source.Workspace)
	}
	return nil
}
