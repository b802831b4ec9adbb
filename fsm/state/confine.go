package state

import (
	"cmp"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/allowance"
	"waypoint/protocol"
)

// IsPreview reports whether the workspace of an app is a preview.
func (tx *Tx) IsPreview(ref *apppb.Ref) bool {
	return tx.Preview(ref.GetProject(), ref.GetWorkspace()) != nil
}

// isOfPreview reports whether a scope is narrowed to one preview, or to all.
func (tx *Tx) isOfPreview(s *configpb.Scope) bool {
	return s.GetWorkspace() == configpb.AllPreviews || tx.Preview(s.GetProject(), s.GetWorkspace()) != nil
}

// ForPreview removes the variables that the preview with this workspace must not have.
func ForPreview(list []*configpb.Variable, workspace string) []*configpb.Variable {
	return slices.DeleteFunc(list, func(v *configpb.Variable) bool { return !v.ReachesPreview(workspace) })
}

// Forbidden returns the allowances that a job must do without on a runner. The jobs of previews and of limited tokens
// are confined, except on the computer of whoever has submitted them.
func (tx *Tx) Forbidden(runner *runnerpb.Runner, job *jobpb.Job) []string {
	spec := job.GetSpec()
	isLimited := job.GetConfined() || job.GetLimited()
	isConfined := isLimited || tx.Preview(spec.GetProject(), spec.GetWorkspace()) != nil
	// A job can name the runner inside somebody else's command.
	isOthers := isLimited && job.GetCreatedBy() != "" && job.GetCreatedBy() != runner.GetTokenId()
	if !isConfined || (runner.GetLocal() && !isOthers) {
		return nil
	}
	return allowance.Forbidden(tx.AllowancesIn(spec.GetProject(), spec.GetWorkspace()))
}

// AllowancesIn returns what a project is allowed in a workspace. A rehearsal or a test has what its source has.
func (tx *Tx) AllowancesIn(project, workspace string) *projectpb.Allowances {
	return allowance.In(tx.Project(project).GetAllowances(), cmp.Or(tx.TestedWorkspace(project, workspace), workspace))
}

// Enforces reports whether a runner keeps a job from what is forbidden, or need not. A runner before release 0.4 would
// ignore the list.
func (tx *Tx) Enforces(runner *runnerpb.Runner, job *jobpb.Job) bool {
	return len(tx.Forbidden(runner, job)) == 0 || protocol.CompareReleases(runner.GetBuild().GetRelease(), "0.4.0") >= 0
}

// WithholdsShared reports whether a token that is limited to workspaces gets only the marked ones of the values that
// all workspaces share. That holds on its holder's own computer too. Previews have their own rule.
func (tx *Tx) WithholdsShared(project, workspace string) bool {
	forbidden := allowance.Forbidden(tx.AllowancesIn(project, workspace))
	return slices.Contains(forbidden, allowance.SharedValues) && tx.Preview(project, workspace) == nil
}

// Confines reports whether a runner keeps a job within its preview, or need not. A runner before release 0.3 would
// treat the preview as any other workspace.
func (tx *Tx) Confines(runner *runnerpb.Runner, spec *jobpb.Spec) bool {
	isPreview := tx.Preview(spec.GetProject(), spec.GetWorkspace()) != nil
	return !isPreview || protocol.CompareReleases(runner.GetBuild().GetRelease(), "0.3.0") >= 0
}

// GuardOf returns the workspace whose passwords and allow lists apply to a preview: the one whose data it has.
func (tx *Tx) GuardOf(p *previewpb.Preview) string {
	return cmp.Or(tx.Fork(p.GetProject(), p.GetWorkspace()).GetFrom(), p.GetSettings().GetFrom(), "default")
}

// guardsOf returns the sites that may guard an app of a preview: that of the same app in the workspace of GuardOf. If
// the app has no URL there, those of the other apps follow, so that a pull request cannot show the data through a new app.
func (tx *Tx) guardsOf(p *previewpb.Preview, app string) []*hostnamepb.Site {
	same := &apppb.Ref{Project: p.GetProject(), App: app, Workspace: tx.GuardOf(p)}
	sites := []*hostnamepb.Site{tx.Site(same)}
	if !slices.ContainsFunc(tx.HostnamesAndPaths(same), tx.serves) {
		sites = append(sites, tx.Sites(p.GetProject())...)
	}
	return slices.DeleteFunc(sites, func(s *hostnamepb.Site) bool { return s.GetApp().GetWorkspace() != same.GetWorkspace() })
}

// GuardSites returns the sites whose password and whose allow list apply to an app of a preview. Either may be nil.
func (tx *Tx) GuardSites(p *previewpb.Preview, app string) (password, allow *hostnamepb.Site) {
	for _, site := range tx.guardsOf(p, app) {
		if password == nil && len(site.GetSealedHtpasswd()) > 0 {
			password = site
		}
		if allow == nil && len(site.GetRules().GetAllow()) > 0 {
			allow = site
		}
	}
	return password, allow
}
