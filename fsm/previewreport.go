package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/previewpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// previewReport records one finding of the leader's comparison with the Git host, and queues the job that follows.
func previewReport(o *op, c *commandpb.PreviewReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	project := o.Project(c.GetProject())
	if project == nil || project.GetVersion() != c.GetProjectVersion() {
		return nil, errs.New(errs.Conflict, "project %q has changed in the meantime", c.GetProject())
	}
	switch finding := c.GetFinding().(type) {
	case *commandpb.PreviewReport_Open:
		if err := followPullRequest(o, c.GetProject(), finding.Open, c.GetJobId()); err != nil {
			return nil, err
		}
	case *commandpb.PreviewReport_Gone:
		setSkipped(o, c.GetProject(), finding.Gone, nil)
		if row := proto.CloneOf(o.Preview(c.GetProject(), previewpb.Workspace(finding.Gone))); row != nil {
			beginPreviewRemoval(o, row)
			advancePreview(o, row, c.GetJobId())
		}
	case *commandpb.PreviewReport_Declined:
		setDeclined(o, c.GetProject(), finding.Declined.GetAll())
	case *commandpb.PreviewReport_Problem:
		changeComparison(o, c.GetProject(), func(c *previewpb.Comparison) { c.Problem = finding.Problem })
		if finding.Problem == "" {
			resumePreviews(o, c.GetProject())
		}
	}
	return done(c.GetProject()), nil
}

// followPullRequest makes the preview of an open pull request, or lets it show the newest commit.
func followPullRequest(o *op, project string, pull *previewpb.PullRequest, jobID string) error {
	row := proto.CloneOf(o.Preview(project, previewpb.Workspace(pull.GetNumber())))
	isOff := o.Project(project).GetPreviews() == nil
	if isOff || keepDismissed(o, project, pull) || row.GetState() == previewpb.State_STATE_REMOVING {
		return nil // A pull request that was reopened gets a new preview once the old one is gone.
	}
	if row == nil {
		var err error
		row, err = newPreview(o, project, pull.GetNumber())
		if errs.Is(err, errs.AlreadyExists) {
			skipTakenWorkspace(o, project, pull)
			return nil
		}
		if err != nil {
			return err
		}
	}
	describePreview(row, pull)
	if !row.GetManual() && row.GetCommit() != pull.GetCommit() {
		notePush(o, row)
		// A pull request may have been idle for long when the cluster first sees it.
		isEarlier := pull.GetUpdatedAt().IsValid() && pull.GetUpdatedAt().AsTime().Before(o.position.time)
		if o.active(nodeVersion6) && row.GetCommit() == "" && isEarlier {
			row.PushedAt = pull.GetUpdatedAt()
		}
		row.Commit = pull.GetCommit()
		schedulePreview(o, row)
		// A job that runs may be in the middle of a migration, so it ends first.
		job := o.Job(row.GetJobId())
		if row.GetCopied() && job.GetState() == jobpb.State_STATE_QUEUED && job.GetCreatedBy() == "" {
			cancelQueued(o, job, supersededBy+jobID)
		}
	}
	advancePreview(o, row, jobID)
	return nil
}

// keepDismissed reports whether a user has destroyed the preview of a pull request since its last push. It notes the
// commit if that was not known then.
func keepDismissed(o *op, project string, pull *previewpb.PullRequest) bool {
	skipped := proto.CloneOf(o.Project(project).GetPullRequests().Find(pull.GetNumber()))
	if skipped.GetReason() != previewpb.Skipped_REASON_DESTROYED {
		return false
	}
	if skipped.GetCommit() == "" {
		skipped.Commit = pull.GetCommit()
		setSkipped(o, project, pull.GetNumber(), skipped)
	}
	return skipped.GetCommit() == pull.GetCommit()
}

// skipTakenWorkspace says that a user's workspace is in the way. It stores no preview, which would take it over.
func skipTakenWorkspace(o *op, project string, pull *previewpb.PullRequest) {
	skipped := &previewpb.Skipped{
		Number: pull.GetNumber(),
		Commit: pull.GetCommit(),
		Reason: previewpb.Skipped_REASON_WORKSPACE_TAKEN,
	}
	if !proto.Equal(skipped, o.Project(project).GetPullRequests().Find(pull.GetNumber())) {
		announceNoPreview(o, project, pull.GetNumber(), pull.GetCommit())
	}
	setSkipped(o, project, pull.GetNumber(), skipped)
}

// resumePreviews gives interrupted deployments new tries when the Git host is back, however long it was away.
func resumePreviews(o *op, project string) {
	for _, row := range o.Previews(project) {
		if row.GetState() == previewpb.State_STATE_FAILED && row.GetCopied() && row.GetFailures() > 0 {
			row = proto.CloneOf(row)
			schedulePreview(o, row)
			putPreview(o, row)
		}
	}
}

// setSkipped replaces the reason why a pull request has no preview. A nil entry removes the reason.
func setSkipped(o *op, project string, number uint64, entry *previewpb.Skipped) {
	changeComparison(o, project, func(c *previewpb.Comparison) {
		c.Skipped = slices.DeleteFunc(c.Skipped, func(s *previewpb.Skipped) bool { return s.GetNumber() == number })
		if entry != nil {
			c.Skipped = append(c.Skipped, entry)
		}
		c.Skipped = c.Skipped[max(len(c.Skipped)-previewpb.MaxPreviews, 0):]
	})
}

func changeComparison(o *op, project string, change func(*previewpb.Comparison)) {
	old := o.Project(project)
	row := proto.CloneOf(old)
	if row.PullRequests == nil {
		row.PullRequests = &previewpb.Comparison{}
	}
	change(row.PullRequests)
	if proto.Size(row.PullRequests) == 0 {
		row.PullRequests = nil
	}
	if !proto.Equal(row, old) {
		state.Put(o.WriteTx, row)
	}
}
