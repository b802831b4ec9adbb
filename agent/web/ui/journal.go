package ui

import (
	"waypoint/api/apppb"
	"waypoint/api/journalpb"
	"waypoint/client/prepare"
)

// journalPage shows what the journal of a workspace has. It is not updated, because each load lists the bucket.
type journalPage struct {
	Ref *apppb.Ref
	*journalpb.Timeline
}

func loadJournal(v *view) (any, error) {
	ref := v.WorkspaceRef()
	found, err := prepare.Timeline(v.ctx, v.conn, ref.GetProject(), ref.GetWorkspace())
	return journalPage{ref, found}, err
}

// Describe says what has happened at a mark.
func (journalPage) Describe(m *journalpb.Mark) string { return prepare.DescribeMark(m) }

// RestorePath returns the path of the question whether a mark's volume should go back to before it.
func (p journalPage) RestorePath(m *journalpb.Mark) string {
	return restoreToPath(p.Ref, m.GetVolume()+":", m.GetBefore())
}
