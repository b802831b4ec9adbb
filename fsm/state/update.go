package state

import (
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
)

func updateTable() *table[*updatepb.Update] {
	return &table[*updatepb.Update]{
		name: "updates",
		id:   func(k key, u *updatepb.Update) key { return k.str(u.GetProject()).str(u.GetWorkspace()) },
	}
}

// Update returns the atomic update that holds a workspace, or nil.
func (tx *Tx) Update(project, workspace string) *updatepb.Update {
	return tx.tables.updates.get(tx, key{}.str(project).str(workspace))
}

// Updates lists the atomic updates by project and workspace.
func (tx *Tx) Updates() []*updatepb.Update {
	return slices.Collect(tx.tables.updates.ascend(tx, primary, nil))
}

// UpdateOf returns the atomic update of which a job is in charge, or nil. The job may be nil.
func (tx *Tx) UpdateOf(job *jobpb.Job) *updatepb.Update {
	u := tx.Update(job.GetSpec().GetProject(), job.GetSpec().GetWorkspace())
	if u.GetJobId() != job.GetId() {
		return nil
	}
	return u
}

// UpdateHolding returns the atomic update that holds the workspace of an app or a database, or nil.
func (tx *Tx) UpdateHolding(ref *apppb.Ref) *updatepb.Update {
	return tx.Update(ref.GetProject(), ref.GetWorkspace())
}
