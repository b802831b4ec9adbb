package history

import (
	"slices"
	"time"

	"waypoint/api/projectpb"
	"waypoint/fsm/state"
)

// The history of each volume and database is a tree, because a restore begins a branch at an earlier state. What lies
// between that state and the restore is discarded: it stands for its own time, and for no time after the restore.

// lineage has the branches that lead to the state of some time. It is the union of those of one or more parts.
type lineage []*projectpb.Branch

// branchesOf returns all branches of a workspace, also those of destroyed workspaces of its name, oldest first.
func branchesOf(tx *state.Tx, ref state.WorkspaceRef) (all []*projectpb.Branch) {
	for _, c := range tx.Checkpoints(ref.Project, ref.Workspace) {
		all = append(all, c.GetSettings().GetBranches()...)
	}
	return append(all, tx.Project(ref.Project).BranchesOf(ref.Workspace)...)
}

// lineageAt follows one part back from a time.
func lineageAt(all []*projectpb.Branch, at time.Time, hasPart func(*projectpb.Branch) bool) (found lineage) {
	for _, b := range slices.Backward(all) {
		if hasPart(b) && b.GetCreatedAt().AsTime().Before(at) {
			found = append(found, b)
			at = b.GetSourceAt().AsTime()
		}
	}
	return found
}

func volumeLineage(all []*projectpb.Branch, at time.Time, name string) lineage {
	return lineageAt(all, at, func(b *projectpb.Branch) bool { return slices.Contains(b.GetVolumes(), name) })
}

func databaseLineage(all []*projectpb.Branch, at time.Time, name string) lineage {
	return lineageAt(all, at, func(b *projectpb.Branch) bool { return slices.Contains(b.GetDatabases(), name) })
}

// siteLineage follows all parts back, each on its own way.
func siteLineage(all []*projectpb.Branch, at time.Time) (found lineage) {
	var volumes, databases []string
	for _, b := range all {
		volumes = append(volumes, b.GetVolumes()...)
		databases = append(databases, b.GetDatabases()...)
	}
	slices.Sort(volumes)
	slices.Sort(databases)
	for _, name := range slices.Compact(volumes) {
		found = append(found, volumeLineage(all, at, name)...)
	}
	for _, name := range slices.Compact(databases) {
		found = append(found, databaseLineage(all, at, name)...)
	}
	return found
}

// discarding returns a branch that has discarded the state of a time, or nil. The ID is that of the state's backup, if it
// has one. It counts because the snapshots of a backup are recorded a moment after its instant.
func (l lineage) discarding(id string, at time.Time) *projectpb.Branch {
	for _, b := range l {
		isSource := id != "" && id == b.GetSourceId()
		if !isSource && at.After(b.GetSourceAt().AsTime()) && !at.After(b.GetCreatedAt().AsTime()) {
			return b
		}
	}
	return nil
}

// returnsTo reports whether a restore has gone to the backup with an ID.
func (l lineage) returnsTo(id string) bool {
	return slices.ContainsFunc(l, func(b *projectpb.Branch) bool { return b.GetSourceId() == id })
}
