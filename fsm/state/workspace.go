package state

import (
	"cmp"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/gitpb"
	"waypoint/api/workspacepb"
)

// WorkspaceContents names what a workspace has. The record of a preview does not count.
func (tx *Tx) WorkspaceContents(project, workspace string) *workspacepb.Contents {
	ref := &apppb.Ref{Project: project, Workspace: workspace}
	c := &workspacepb.Contents{
		Fork:       tx.Fork(project, workspace),
		Restore:    tx.WorkspaceRestore(project, workspace),
		Import:     tx.Project(project).Import(workspace),
		HasHistory: len(tx.WorkspaceCounters(project, workspace)) > 0,
	}
	for _, d := range tx.AppDeployments(ref, false, 0) {
		c.Apps = append(c.Apps, d.GetApp().GetApp())
	}
	for _, db := range tx.Databases(ref) {
		c.Databases = append(c.Databases, db.Name())
	}
	for _, v := range tx.Project(project).GetVolumes() {
		if v.GetWorkspace() == workspace {
			c.Volumes = append(c.Volumes, v.GetName())
		}
	}
	for _, h := range tx.Hostnames(ref) {
		c.Hostnames = append(c.Hostnames, cmp.Or(tx.HostOf(h), h.GetName()))
	}
	for _, v := range tx.WorkspaceVariables(project, workspace) {
		if v.GetScope().GetDeployment() == "" {
			c.Variables = append(c.Variables, v.GetName())
		}
	}
	secrets, _ := tx.GeneratedSecrets(project, workspace)
	for _, s := range secrets {
		c.Secrets = append(c.Secrets, s.GetName())
	}
	c.FollowsBranch = slices.ContainsFunc(tx.Project(project).GetSource().GetBranches(), func(b *gitpb.Branch) bool {
		return b.GetWorkspace() == workspace
	})
	for _, list := range []*[]string{&c.Apps, &c.Databases, &c.Hostnames, &c.Variables} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return c
}

// WorkspaceCounters lists the counters of the apps and databases of a workspace.
func (tx *Tx) WorkspaceCounters(project, workspace string) []*commandpb.Counters {
	return slices.DeleteFunc(tx.ProjectCounters(project), func(c *commandpb.Counters) bool {
		return c.GetApp().GetWorkspace() != workspace
	})
}

// WorkspaceVariables lists the variables of a project whose scope names a workspace, with those of its deployments.
func (tx *Tx) WorkspaceVariables(project, workspace string) []*configpb.Variable {
	return slices.DeleteFunc(tx.ProjectVariables(project), func(v *configpb.Variable) bool {
		return v.GetScope().GetWorkspace() != workspace
	})
}

// WorkspaceHost returns a host to which a database or else a deployment of the workspace is bound, because it runs
// outside of a swarm. It returns "" if there is none.
func (tx *Tx) WorkspaceHost(project, workspace string) (host string) {
	ref := &apppb.Ref{Project: project, Workspace: workspace}
	for _, db := range tx.Databases(ref) {
		host = cmp.Or(host, db.GetSpec().GetPlacement().GetRunnerHost())
	}
	for _, c := range tx.WorkspaceCounters(project, workspace) {
		host = cmp.Or(host, tx.DefaultDeployment(c.GetApp()).GetHost())
	}
	return host
}
