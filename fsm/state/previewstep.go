package state

import (
	"fmt"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/internal/access"
)

// NextPreviewStep reports whether a preview has a step to take, and from when on. The zero time means at once.
func (tx *Tx) NextPreviewStep(p *previewpb.Preview) (at time.Time, hasStep bool) {
	switch {
	case p.GetWorking():
		job := tx.Job(p.GetJobId())
		return at, job == nil || JobEnded(job)
	case tx.IsPreviewObsolete(p):
		return at, true
	case p.GetState() == previewpb.State_STATE_WAITING:
		return tx.nextWaitingStep(p)
	case p.GetDueAt() != nil:
		return p.GetDueAt().AsTime(), true
	}
	lackedOrigin := !p.GetCopied() && p.GetJobId() == "" && p.GetFailures() == 0
	return at, lackedOrigin && tx.PreviewOriginProblem(p) == ""
}

// IsPreviewObsolete reports whether a change of its project calls for the removal of a preview.
func (tx *Tx) IsPreviewObsolete(p *previewpb.Preview) bool {
	project := tx.Project(p.GetProject())
	switch {
	case p.GetState() == previewpb.State_STATE_REMOVING:
		return false
	case !p.GetManual() && p.GetRepository() != project.GetSource().GetUrl():
		return true // Nobody would learn that its pull request is closed.
	case project.GetPreviews() == nil:
		return p.GetState() == previewpb.State_STATE_WAITING
	}
	// A preview that has never had a URL begins again if it has copied from another workspace than it now should.
	return !p.GetPrepared() && p.GetSettings().GetFrom() != project.GetPreviews().GetFrom()
}

// PreviewOriginProblem says why a preview cannot copy the workspace that its settings name, or returns "".
func (tx *Tx) PreviewOriginProblem(p *previewpb.Preview) string {
	project := p.GetProject()
	from := p.GetSettings().GetFrom()
	if from == "" {
		return ""
	}
	if tx.Preview(project, from) != nil {
		return fmt.Sprintf(`workspace %s is a preview itself: change "from" in the preview block`, from)
	}
	isInOrigin := func(d *deploymentpb.Deployment) bool { return d.GetApp().GetWorkspace() == from }
	if slices.ContainsFunc(tx.ServingInProject(project), isInOrigin) {
		return ""
	}
	if len(tx.UnfinishedJobs(project, from)) > 0 {
		return fmt.Sprintf("workspace %s has no release yet: the preview goes on when its job has ended", from)
	}
	if !tx.IsWorkspaceInUse(project, from) {
		return fmt.Sprintf(`there is no workspace %s to copy: deploy it, or change "from" in the preview block`, from)
	}
	return ""
}

// UnfinishedJobs lists the queued and running jobs of a workspace.
func (tx *Tx) UnfinishedJobs(project, workspace string) []*jobpb.Job {
	states := []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}
	return tx.Jobs(JobFilter{Project: project, Workspace: workspace, States: states})
}

// IsWorkspaceInUse reports whether a workspace has records, configuration, data, a job or a branch.
func (tx *Tx) IsWorkspaceInUse(project, workspace string) bool {
	has := tx.WorkspaceContents(project, workspace)
	return !has.IsEmpty() || has.GetFork() != nil || has.GetFollowsBranch() ||
		len(tx.CopiesOfWorkspace(project, workspace)) > 0 ||
		len(tx.UnfinishedJobs(project, workspace)) > 0
}

// ComparesPullRequests reports whether the leader asks a project's Git host for its pull requests: to make previews,
// or only to remove those that exist.
func (tx *Tx) ComparesPullRequests(project *projectpb.Project) bool {
	source := project.GetSource()
	if project.GetPreviews() != nil && source.IsPolled() {
		return source.GetHost().GetKind() != gitpb.NoHost // If the kind is not known, the comparison says so.
	}
	return source.HostKind() != "" && len(tx.Previews(project.GetName())) > 0
}

// ConfiguresPreviews reports whether the "preview" block in a job's project file is the one that counts. The block
// gives pull requests a copy of any workspace, so neither they nor users with a part of the project may write it.
func (tx *Tx) ConfiguresPreviews(job *jobpb.Job) bool {
	spec := job.GetSpec()
	if spec.GetOperation() != jobpb.Operation_OPERATION_UP || tx.IsDisposable(spec.GetProject(), spec.GetWorkspace()) {
		return false
	}
	isByUser := job.GetCreatedBy() != ""
	if isByUser {
		scope := access.OfToken(tx.Token(job.GetCreatedBy()))
		if scope.Check(policypb.Right_RIGHT_CHANGE, access.Object{Project: spec.GetProject()}) != nil {
			return false
		}
	}
	from := spec.GetSource()
	repository := tx.Project(spec.GetProject()).GetSource()
	main := repository.MainBranch()
	if main == nil {
		namesRef := from.GetUrl() != "" && from.GetRef()+from.GetCommit() != ""
		return isByUser && !namesRef && tx.speaksForProject(spec)
	}
	isOfRepository := from.GetUrl() == repository.GetUrl() && from.GetPath() == repository.GetPath()
	isOfBranch := from.GetRef() == main.GetRef() && spec.GetWorkspace() == main.GetWorkspace()
	namesCommit := isByUser && from.GetCommit() != ""
	return isOfRepository && isOfBranch && !namesCommit
}

// speaksForProject reports whether a user's job has the file of a whole project that follows no branch. In a workspace
// other than "default", anybody may deploy an old checkout. Such a job can only switch previews on, in a project that
// does without "default".
func (tx *Tx) speaksForProject(spec *jobpb.Spec) bool {
	const main = "default"
	if tx.Meta().NodeVersion < 6 || spec.GetWorkspace() == main || spec.GetFilesVersion() != 0 {
		return true
	}
	return tx.Project(spec.GetProject()).GetPreviews() == nil && !tx.IsWorkspaceInUse(spec.GetProject(), main)
}
