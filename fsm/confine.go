package fsm

import (
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/errs"
)

// reservedPrefix begins the names that are kept for previews.
const reservedPrefix = "pr-"

// callingPreview returns the workspace of the preview whose job has sent the command, or "".
func callingPreview(o *op) string {
	spec := o.caller.job.GetSpec()
	return o.Preview(spec.GetProject(), spec.GetWorkspace()).GetWorkspace()
}

// checkReserved keeps users from beginning an ordinary workspace with the name of a preview. That workspace would get
// all secrets of the project, and tokens for "pr-*" could use it. Only tokens for the whole project may begin one, and
// only while previews are off.
func checkReserved(o *op, project, workspace string) error {
	applies := o.Project(project).GetPreviews() != nil || o.caller.isLimited()
	isReserved := applies && strings.HasPrefix(workspace, reservedPrefix)
	if !isReserved || o.caller.kind() != authpb.TokenKind_TOKEN_KIND_USER || o.IsDisposable(project, workspace) {
		return nil
	}
	// Configuration does not make the workspace an existing one, because those tokens can set some.
	isUsed := func(c *commandpb.Counters) bool { return c.GetApp().GetWorkspace() == workspace }
	hasDatabases := len(o.Databases(&apppb.Ref{Project: project, Workspace: workspace})) > 0
	if hasDatabases || slices.ContainsFunc(o.ProjectCounters(project), isUsed) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "project %s keeps workspaces that begin with %q for previews, and has no "+
		`preview %s: use "waypoint preview up", or choose another name`, project, reservedPrefix, workspace)
}

// checkConfinedJob refuses a job with which a preview would get more than its own.
func checkConfinedJob(o *op, spec *jobpb.Spec) error {
	// A job that destroys gets the project's variables and a credential too, and may run on its submitter's computer.
	if spec.GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_DESTROY && !o.caller.isLimited() {
		return nil
	}
	preview := o.Preview(spec.GetProject(), spec.GetWorkspace())
	runner := o.Runner(spec.GetTarget().GetRunnerId())
	// The runner inside a command may attach after its job was submitted.
	isShared := spec.GetTarget().GetRunnerId() == "" || (runner != nil && !runner.GetLocal())
	switch {
	case preview == nil:
		return checkReserved(o, spec.GetProject(), spec.GetWorkspace())
	case spec.GetFilesVersion() != 0:
		return errs.New(errs.PermissionDenied, "a preview does not get the stored files of its project, "+
			`which may have secrets: run "waypoint preview up" in a directory with the files`)
	case spec.GetFolder() != "" && isShared && o.caller.isLimited():
		return errs.New(errs.PermissionDenied, "a token that is limited to workspaces cannot give a preview "+
			"a directory of a runner's machine, which may have secrets: leave out -folder")
	case runner.GetBuild() != nil && !o.Confines(runner, spec):
		return errs.New(errs.Unimplemented, "%s is a preview, whose jobs need release 0.3: "+
			"upgrade the waypoint command or the runner", spec.GetWorkspace())
	}
	return nil
}

// checkConfinedDeployment refuses what a deployment of a preview must not have. Runners leave these things out.
func checkConfinedDeployment(o *op, d *deploymentpb.Deployment) error {
	reachesOut := len(d.GetPorts())+len(d.GetDemands().GetAllowances()) > 0
	if reachesOut && o.IsPreview(d.GetApp()) {
		return errs.New(errs.PermissionDenied, "%s is a preview, which has no published ports or "+
			"allowances: deploy it without them", d.GetApp().GetWorkspace())
	}
	return nil
}

// needsConfinement reports whether a preview has anything that would get the project's secrets if its row were deleted.
// The success of a removal does not rule that out, because a user's own runner can report it.
func needsConfinement(o *op, p *previewpb.Preview) bool {
	has := o.WorkspaceContents(p.GetProject(), p.GetWorkspace())
	isRunning := func(job *jobpb.Job) bool { return job.GetState() == jobpb.State_STATE_RUNNING }
	return has.GetHasHistory() || has.GetFork() != nil || len(has.GetDatabases()) > 0 ||
		slices.ContainsFunc(o.UnfinishedJobs(p.GetProject(), p.GetWorkspace()), isRunning)
}

// guardsPreviews reports whether the passwords and allow lists of a workspace apply to any preview.
func guardsPreviews(o *op, project, workspace string) bool {
	return slices.ContainsFunc(o.Previews(project), func(p *previewpb.Preview) bool {
		return o.GuardOf(p) == workspace
	})
}

// guardingSites returns the rules of a workspace's apps if they apply to any preview.
func guardingSites(o *op, project, workspace string) (list []*hostnamepb.Site) {
	for _, s := range o.Sites(project) {
		if s.GetApp().GetWorkspace() == workspace && s.HasRules() && guardsPreviews(o, project, workspace) {
			rules := &hostnamepb.Site{App: s.GetApp(), Rules: s.GetRules(), SealedHtpasswd: s.GetSealedHtpasswd()}
			list = append(list, rules)
		}
	}
	return list
}

// releaseGuard deletes the sites that were kept only to guard a preview, whose row is gone.
func releaseGuard(o *op, removed *previewpb.Preview) {
	for _, site := range o.Sites(removed.GetProject()) {
		if site.GetApp().GetWorkspace() == o.GuardOf(removed) {
			dropUnusedSite(o, site.GetApp())
		}
	}
}
