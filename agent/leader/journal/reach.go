package journal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"waypoint/agent/leader"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/fsm/state"
	"waypoint/internal/bucket/journal"
	"waypoint/internal/ids"
)

// This file makes entries restorable with their versions, and says whether they are.

// ProvideOutline records the present versions and parts of a workspace, unless a backup or an outline has them, or none
// can. It returns the ID for an entry that is taken now, which may be empty.
func ProvideOutline(ctx context.Context, term leader.Term, tx *state.Tx, ref state.WorkspaceRef) string {
	c, _ := state.PresentOutline(tx, ref) // Reach names the obstacle.
	switch {
	case !c.GetOutline():
		return ""
	case c.GetId() != "":
		return c.GetId()
	}
	command := &commandpb.JournalOutline{Id: ids.New(), Project: ref.Project, Workspace: ref.Workspace}
	if _, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_JournalOutline{JournalOutline: command}}); err != nil {
		return "" // The data must reach the bucket all the same, and the next entry tries again.
	}
	return command.GetId()
}

// Reach returns up to when the bucket alone could restore a workspace whose present data an entry has, and why not up to
// that entry. The time is zero if the entry's chain has no backup there.
func Reach(tx *state.Tx, ref state.WorkspaceRef, e journal.Entry) (_ time.Time, limit string) {
	isInManifest := func(id string) bool { return slices.Contains(tx.Bucket().GetManifestCheckpoints(), id) }
	var newestBase, base, named *checkpointpb.Checkpoint
	for _, c := range tx.OwnCheckpoints(ref.Project, ref.Workspace) {
		if isOnChain(c, tx.Bucket().GetFolder(), e.GetChain()) && c.IsWhole() {
			newestBase = c
		}
		if isInManifest(c.GetId()) {
			base = newestBase
			named = c
		}
	}
	if base == nil {
		return time.Time{}, "its first backup is not complete yet"
	}
	releases, limit := state.PresentOutline(tx, ref)
	switch {
	case limit != "":
	case !releases.GetOutline():
		releases = named
	case releases.GetId() != e.GetOutlineId() || !isInManifest(releases.GetId()):
		limit = "its present versions and parts are on their way to the bucket"
	}
	limit = cmp.Or(limit, journal.Misfit(e.Entry, base, releases))
	if limit != "" {
		return named.GetTakenAt().AsTime(), limit
	}
	reach := e.Name.Time()
	for _, position := range e.GetDatabases() {
		if at := position.GetReadAt().AsTime(); at.Before(reach) {
			reach = at
		}
	}
	return reach, ""
}

// isPromised reports whether users can expect the points of a workspace to be restorable. That needs apps, and a journal
// of all volumes.
func isPromised(tx *state.Tx, ref state.WorkspaceRef) bool {
	present := tx.DraftCheckpoint(ref.Project, ref.Workspace)
	lacksJournal := func(v *checkpointpb.Volume) bool {
		return !state.IsJournaled(tx, tx.Copies(v.GetId())) && !tx.Project(ref.Project).LeavesOut(ref.Workspace, v.GetName())
	}
	return len(present.GetApps()) > 0 && !slices.ContainsFunc(present.GetVolumes(), lacksJournal)
}

// noteReach notes the result of Reach.
func (f *follower) noteReach(e journal.Entry) {
	tx := f.task.cfg.Store.Read()
	reach, limit := Reach(tx, f.ref, e)
	f.status.noteReach(reach, cmp.Or(limit, f.databases.failure()), !reach.IsZero() && isPromised(tx, f.ref))
}
