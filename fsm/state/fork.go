package state

import "waypoint/api/projectpb"

func forkTable() *table[*projectpb.Fork] {
	return &table[*projectpb.Fork]{
		name: "forks",
		id:   func(k key, f *projectpb.Fork) key { return k.str(f.GetProject()).str(f.GetWorkspace()) },
	}
}

// Fork returns the record of a workspace that began as a copy of another one, or nil.
func (tx *Tx) Fork(project, workspace string) *projectpb.Fork {
	return tx.tables.forks.get(tx, key{}.str(project).str(workspace))
}

// IsDisposable reports whether a workspace is a fork or a preview. Its databases have one member, its volumes have one
// copy, and neither has backups.
func (tx *Tx) IsDisposable(project, workspace string) bool {
	return tx.Fork(project, workspace) != nil || tx.Preview(project, workspace) != nil
}
