package state

import (
	"cmp"
	"slices"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/projectpb"
	"waypoint/api/workspacepb"
	"waypoint/internal/backup"
)

// SitesToRestore lists the workspaces that a restore from this state would have to bring back, by project and name.
// Forks and previews are left out, and so are destroyed workspaces, whose checkpoints stay for a while.
func (tx *Tx) SitesToRestore() (sites []*bucketpb.Site) {
	for _, project := range tx.Projects() {
		for _, workspace := range tx.usedWorkspaces(project) {
			if site := tx.siteToRestore(project, workspace); site != nil {
				sites = append(sites, site)
			}
		}
	}
	return sites
}

func (tx *Tx) siteToRestore(project *projectpb.Project, workspace string) *bucketpb.Site {
	name := project.GetName()
	if tx.IsDisposable(name, workspace) {
		return nil
	}
	has := tx.WorkspaceContents(name, workspace)
	isEmpty := len(has.GetApps())+len(has.GetDatabases())+len(has.GetVolumes()) == 0
	if isEmpty && !project.RestoreOf(workspace).IsUnfinished() {
		return nil
	}
	site := &bucketpb.Site{
		Project:      name,
		Workspace:    workspace,
		HasVolumes:   len(has.GetVolumes()) > 0,
		HasDatabases: len(has.GetDatabases()) > 0,
	}
	for _, c := range slices.Backward(tx.Checkpoints(name, workspace)) {
		// A checkpoint with settings is the last one of a destroyed workspace of the same name.
		isOfPredecessor := c.GetSettings() != nil || tx.IsOfFormerProject(c)
		if isOfPredecessor && project.RestoreOf(workspace).GetCheckpointId() != c.GetId() {
			break
		}
		if !c.IsWhole() && len(site.LeftOut) == 0 {
			site.LeftOut = []string{"the newer data of the partial backup " + c.GetId()}
		}
		if c.GetSavedAt() != nil && c.IsWhole() {
			site.CheckpointId, site.TakenAt = c.GetId(), c.GetTakenAt()
			last := cmp.Or(LastOutline(tx, c), c)
			site.HasVolumes, site.HasDatabases = len(last.GetVolumes()) > 0, len(last.GetDatabases()) > 0
			site.Bytes = backup.Bytes(c)
			site.HasJournal = c.GetJournal() != nil
			site.LeftOut = slices.Concat(c.GetLeftOut(), lackingIn(c, last, has), site.LeftOut)
			break
		}
	}
	return site
}

// lackingIn names the parts of a workspace that are not in c, which is a saved checkpoint or its last outline.
func lackingIn(saved, c *checkpointpb.Checkpoint, has *workspacepb.Contents) (names []string) {
	const reason = " is newer than the backup"
	for _, name := range has.GetApps() {
		if !slices.ContainsFunc(c.GetApps(), func(a *checkpointpb.App) bool { return a.GetName() == name }) {
			names = append(names, "app "+name+" did not serve at the time of the backup")
		}
	}
	for _, name := range has.GetDatabases() {
		if c.Database(name) == nil {
			names = append(names, "database "+name+reason)
		}
	}
	for _, name := range has.GetVolumes() {
		switch {
		case c.Volume(name) != nil:
		case saved.Volume(name) != nil:
			names = append(names, "volume "+name+", which the newest version does not use")
		default:
			names = append(names, "volume "+name+reason)
		}
	}
	return names
}

// RestoreIsOver reports whether the jobs that bring back the sites of a restored cluster have ended, with or without
// success, or whether no site needs one. A site that is not back stays unrestored, and holds up no other.
func (tx *Tx) RestoreIsOver() bool {
	var hasBegun, isAwaited bool
	for _, site := range tx.Bucket().GetRestore().GetSites() {
		restore := tx.WorkspaceRestore(site.GetProject(), site.GetWorkspace())
		if job := tx.Job(restore.GetJobId()); job != nil && !JobEnded(job) {
			return false
		}
		hasBegun = hasBegun || restore.GetJobId() != ""
		isAwaited = isAwaited || restore.IsUnfinished() && site.GetProblem() == ""
	}
	return hasBegun || !isAwaited
}

// Predecessors lists the records of all destroyed projects.
func (tx *Tx) Predecessors() []*projectpb.Predecessor {
	return slices.Collect(tx.tables.predecessors.ascend(tx, primary, key{}))
}
