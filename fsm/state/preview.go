package state

import (
	"slices"

	"waypoint/api/previewpb"
)

func previewTable() *table[*previewpb.Preview] {
	return &table[*previewpb.Preview]{
		name: "previews",
		id:   func(k key, p *previewpb.Preview) key { return k.str(p.GetProject()).str(p.GetWorkspace()) },
	}
}

// Preview returns the preview that a workspace is, or nil if the workspace is an ordinary one.
func (tx *Tx) Preview(project, workspace string) *previewpb.Preview {
	return tx.tables.previews.get(tx, key{}.str(project).str(workspace))
}

// Previews lists the previews of a project by workspace. An empty project stands for all projects.
func (tx *Tx) Previews(project string) []*previewpb.Preview {
	prefix := key{}
	if project != "" {
		prefix = prefix.str(project)
	}
	return slices.Collect(tx.tables.previews.ascend(tx, primary, prefix))
}
