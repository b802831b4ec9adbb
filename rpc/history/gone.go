package history

import (
	"cmp"
	"fmt"
	"slices"

	"waypoint/api/bucketpb"
	"waypoint/api/jobpb"
	"waypoint/internal/access"
)

// This file chooses for a workspace that has lost its data. There is no mistake to undo then, so the best state is the last.

// isGone reports whether the workspace was destroyed, or was lost with its cluster and is not being restored yet.
func (p sitePlanner) isGone() bool {
	if r := p.tx.WorkspaceRestore(p.Project, p.Workspace); r.IsUnfinished() {
		return r.GetCheckpointId() == ""
	}
	return p.tx.WorkspaceContents(p.Project, p.Workspace).AppsAndData().IsEmpty()
}

// backupOfLostCluster returns the backup that the restored state of a lost cluster names for the workspace, or nil. That
// one counts even without apps, because their owner has removed them.
func (p sitePlanner) backupOfLostCluster() *entry {
	sites := p.tx.For(access.Everything()).Bucket().GetRestore().GetSites()
	i := slices.IndexFunc(sites, func(s *bucketpb.Site) bool { return s.GetProject() == p.Project && s.GetWorkspace() == p.Workspace })
	isNamed := p.req.GetId() != "" || p.req.GetBefore() != ""
	if i < 0 || isNamed || !p.isGone() || !p.tx.Unrestored(p.Project, p.Workspace) {
		return nil
	}
	return chooser(p).newest(func(e *entry) bool { return e.whole != nil && e.whole.GetId() == sites[i].GetCheckpointId() })
}

// onlyGivesUp reports whether the user lets a workspace of a restored cluster go on without data that no backup has.
func (p sitePlanner) onlyGivesUp() bool {
	r := p.tx.WorkspaceRestore(p.Project, p.Workspace)
	hasNoBackup := r.IsUnfinished() && r.GetCheckpointId() == "" && len(p.entries) == 0
	return p.req.GetStartEmpty() && chooser(p).isUnspecific() && p.req.GetAs() == "" && (hasNoBackup || r.ServesWithLosses())
}

func (p sitePlanner) planEmptyStart() {
	lost := p.tx.WorkspaceRestore(p.Project, p.Workspace).Lost()
	p.say("Workspace %s goes on without %s. Nothing else changes.", p.Workspace, cmp.Or(lost, "its data"))
	p.plan.Done = fmt.Sprintf(`In workspace %s, the data without a backup starts empty. Deploy it with "waypoint up".`, p.Workspace)
	p.addJob(jobpb.Operation_OPERATION_WORKSPACE_RESTORE).Checkpoint = &jobpb.CheckpointWork{StartEmpty: true}
}
