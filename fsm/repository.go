package fsm

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/actorpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

const (
	maxBranches = 100 // that workspaces of a project follow
	// polledRetain is how many released deployments jobs keep that polling has queued.
	polledRetain = 2
)

// applySource changes the repository of a project's row.
func applySource(row *projectpb.Project, c *commandpb.ProjectApply) error {
	if c.GetDeleteSource() {
		row.Source = nil
	}
	if c.GetSource() == nil {
		return nil
	}
	if c.GetSource().GetUrl() == "" {
		return errs.New(errs.Invalid, "the repository of project %q has no URL", c.GetName())
	}
	next, old := proto.CloneOf(c.GetSource()), row.GetSource()
	next.Asked, next.Answered = old.GetAsked(), old.GetAnswered()
	if len(next.GetSealedWebhook()) == 0 {
		next.SealedWebhook = old.GetSealedWebhook()
	}
	if old.GetUrl() == next.GetUrl() { // otherwise another server would get the password
		if len(next.GetSealed()) == 0 {
			next.Sealed, next.Username = old.GetSealed(), cmp.Or(next.GetUsername(), old.GetUsername())
		}
		if len(next.GetHostKeys()) == 0 {
			next.HostKeys = old.GetHostKeys()
		}
		next.Branches = mergeBranches(old.GetBranches(), next.GetBranches())
	}
	if len(next.GetBranches()) > maxBranches {
		return errs.New(errs.Exhausted, "at most %d workspaces of a project can follow a branch", maxBranches)
	}
	row.Source = next
	return nil
}

// mergeBranches replaces the branches of the workspaces that are in next. One that stays the same
// remembers its commit.
func mergeBranches(old, next []*gitpb.Branch) []*gitpb.Branch {
	merged := slices.Clone(next)
	for _, b := range old {
		at := slices.IndexFunc(next, func(n *gitpb.Branch) bool { return n.GetWorkspace() == b.GetWorkspace() })
		switch {
		case at < 0:
			merged = append(merged, b)
		case next[at].GetRef() == b.GetRef():
			merged[at] = b
		}
	}
	slices.SortFunc(merged, func(a, b *gitpb.Branch) int { return strings.Compare(a.GetWorkspace(), b.GetWorkspace()) })
	return merged
}

func branchOf(s *gitpb.Source, workspace string) *gitpb.Branch {
	for _, b := range s.GetBranches() {
		if b.GetWorkspace() == workspace {
			return b
		}
	}
	return nil
}

// sourceReport records what a poll has found. The same command queues a job for a new commit and
// remembers the commit, so there is never a second job for it.
func sourceReport(o *op, c *commandpb.SourceReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	report := c.GetReport()
	project := o.Project(report.GetProject())
	if project.GetSource() == nil || project.GetSource().GetUrl() != report.GetUrl() {
		return nil, errs.New(errs.Conflict, "project %q has another repository in the meantime", report.GetProject())
	}
	row := proto.CloneOf(project)
	s := row.GetSource()
	cause := actorpb.Kind_KIND_POLL
	if min(report.GetAnswered(), s.GetAsked()) > s.GetAnswered() {
		cause = actorpb.Kind_KIND_WEBHOOK
	}
	s.Answered = max(s.GetAnswered(), min(report.GetAnswered(), s.GetAsked()))
	if s.GetProblem() != report.GetProblem() {
		if s.Problem = report.GetProblem(); s.GetProblem() == "" {
			s.ProblemSince = nil
		} else if s.GetProblemSince() == nil {
			s.ProblemSince = o.now
		}
	}
	for _, move := range report.GetMoves() {
		if err := follow(o, row, move, automatic(o, cause)); err != nil {
			return nil, err
		}
	}
	if proto.Equal(row, project) {
		return unchanged(row.GetName()), nil
	}
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

// follow queues a job for a branch's new commit.
func follow(o *op, row *projectpb.Project, move *gitpb.Move, actor *actorpb.Actor) error {
	s := row.GetSource()
	branch, found := branchOf(s, move.GetBranch().GetWorkspace()), move.GetBranch()
	if branch == nil || branch.GetRef() != found.GetRef() || branch.GetCommit() == found.GetCommit() {
		return nil // it has changed since
	}
	branch.Commit = found.GetCommit()
	_, err := submit(o, &commandpb.JobSubmit{Id: move.GetJobId(), Supersede: true, Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_UP, Project: row.GetName(), Workspace: branch.GetWorkspace(), PruneRetain: polledRetain,
		Source: &deploymentpb.Source{Url: s.GetUrl(), Ref: branch.GetRef(), Commit: branch.GetCommit(), Path: s.GetPath()},
	}}, actor)
	return err
}

// sourceAsk asks for a poll. The leader notices that more were asked for than answered.
func sourceAsk(o *op, c *commandpb.SourceAsk) (*commandpb.Result, error) {
	project := o.Project(c.GetProject())
	if project.GetSource() == nil {
		return nil, errs.New(errs.NotFound, "project %q has no repository", c.GetProject())
	}
	row := proto.CloneOf(project)
	row.Source.Asked++
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}
