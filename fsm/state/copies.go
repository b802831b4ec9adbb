package state

import (
	"slices"

	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
)

func copiesTable() *table[*copiespb.Volume] {
	return &table[*copiespb.Volume]{
		name: "copies",
		id:   func(k key, v *copiespb.Volume) key { return k.str(v.GetId()) },
		indexes: []index[*copiespb.Volume]{
			{name: "workspace", key: func(k key, v *copiespb.Volume) key {
				return k.str(v.GetProject()).str(v.GetWorkspace()).str(v.GetName())
			}},
		},
	}
}

// Copies returns a volume with copies, also if it is removed or its project was destroyed.
func (tx *Tx) Copies(id string) *copiespb.Volume {
	return tx.tables.copies.get(tx, key{}.str(id))
}

// CopiesOf returns the volume with copies that a project's record stands for, or nil for a plain or missing volume.
func (tx *Tx) CopiesOf(record *deploymentpb.Volume) *copiespb.Volume {
	if !record.GetHasCopies() || record.Missing() {
		return nil
	}
	return tx.Copies(record.GetId())
}

// AllCopies lists all volumes with copies, sorted by ID. It includes those that are removed, and those of destroyed
// projects.
func (tx *Tx) AllCopies() []*copiespb.Volume {
	return slices.Collect(tx.tables.copies.ascend(tx, primary, nil))
}

// HasCopies reports whether there is any volume with copies.
func (tx *Tx) HasCopies() bool {
	return len(first(tx.tables.copies.ascend(tx, primary, nil), 1, all)) > 0
}

// CopiesOfWorkspace lists the volumes with copies that the present project has made or inherited in a workspace, sorted
// by name. It leaves out the removed ones, and includes those that are still being filled.
func (tx *Tx) CopiesOfWorkspace(project, workspace string) []*copiespb.Volume {
	return slices.DeleteFunc(tx.CopiesEverOfWorkspace(project, workspace), func(v *copiespb.Volume) bool {
		return v.GetRemoved() || tx.CopiesLeft(v)
	})
}

// CopiesEverOfWorkspace is like CopiesOfWorkspace, but includes removed volumes and those of destroyed projects.
func (tx *Tx) CopiesEverOfWorkspace(project, workspace string) []*copiespb.Volume {
	return slices.Collect(tx.tables.copies.ascend(tx, "workspace", key{}.str(project).str(workspace)))
}

// CopiesNamed returns the volume among CopiesOfWorkspace that has the name.
func (tx *Tx) CopiesNamed(project, workspace, name string) *copiespb.Volume {
	for _, v := range tx.CopiesOfWorkspace(project, workspace) {
		if v.GetName() == name {
			return v
		}
	}
	return nil
}

// CopiesLeft reports whether a volume belongs to a destroyed project. A project that inherits a volume gives the
// volume its own generation.
func (tx *Tx) CopiesLeft(v *copiespb.Volume) bool {
	return v.GetProjectGeneration() != tx.Predecessor(v.GetProject()).NextGeneration()
}

// CopiesHeldBy lists the volumes of which a machine is a holder, sorted by ID.
func (tx *Tx) CopiesHeldBy(machine string) []*copiespb.Volume {
	isMachine := func(h *copiespb.Holder) bool { return h.GetMachine() == machine }
	return slices.DeleteFunc(tx.AllCopies(), func(v *copiespb.Volume) bool {
		return !slices.ContainsFunc(v.GetHolders(), isMachine)
	})
}
