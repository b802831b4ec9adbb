package notify

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/agent/leader/poll"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/githost"
	"waypoint/internal/task"
)

const (
	// maxHostRetry is the longest pause while a Git host fails as a whole, unless it asks for a longer one.
	maxHostRetry = 5 * time.Minute
	// maxRefusals is how often a post is sent to a host that works but refuses it. That takes about a day, in which
	// somebody can grant a missing permission.
	maxRefusals = 32
	// gitHubPace is the pause that GitHub wants between requests that write.
	gitHubPace = time.Second
)

// postsDue returns the time of the next attempt to reach a Git host, and whether anything waits to be sent.
func postsDue(box *notifypb.HostOutbox) (at time.Time, waits bool) {
	if len(box.GetQueue()) == 0 {
		return at, false
	}
	first := slices.MinFunc(box.GetQueue(), func(a, b *notifypb.Post) int {
		return a.GetRetryAt().AsTime().Compare(b.GetRetryAt().AsTime())
	})
	return later(first.GetRetryAt().AsTime(), box.GetRetryAt().AsTime()), true
}

// postAttempt is one attempt to send a post to the Git host of a project.
type postAttempt struct {
	Notifier
	term    leader.Term
	project *projectpb.Project
	box     *notifypb.HostOutbox
	post    *notifypb.Post
}

// attemptPost sends the oldest post of a project that is due. All posts can be repeated without harm.
func (n Notifier) attemptPost(ctx context.Context, term leader.Term, project string) {
	if err := n.beginPost(ctx, term, project); err != nil {
		_ = task.Sleep(ctx, applyPause)
		return
	}
	tx := n.Store.Read()
	box := tx.HostOutbox(project)
	isDue := func(p *notifypb.Post) bool { return !p.GetRetryAt().AsTime().After(n.Now()) }
	at := slices.IndexFunc(box.GetQueue(), isDue)
	if at < 0 {
		return // The repository has changed.
	}
	a := postAttempt{Notifier: n, term: term, project: tx.Project(project), box: box, post: box.Queue[at]}
	report := a.run(ctx)
	if ctx.Err() != nil {
		return
	}
	known := []string{"", box.GetStatuses().GetError(), box.GetComments().GetError()}
	if !report.GetHarmless() && !slices.Contains(known, report.GetError()) {
		n.Logger.Warn("cannot post to the Git host", "project", project, "error", report.GetError())
	}
	record(ctx, term, &commandpb.Command_PostReport{PostReport: report})
}

// beginPost fails unless this node still leads, and keeps the next leader from sending for a while.
func (n Notifier) beginPost(ctx context.Context, term leader.Term, project string) error {
	begin := &commandpb.PostAttempt{Project: project, RetryAt: n.in(takeoverPause)}
	return apply(ctx, term, &commandpb.Command_PostAttempt{PostAttempt: begin})
}

// in returns the time after a pause from now.
func (n Notifier) in(pause time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(n.Now().Add(pause))
}

func (a postAttempt) run(ctx context.Context) *commandpb.PostReport {
	client, err := poll.Host(a.project, a.Open)
	if err != nil {
		return a.report(err, err)
	}
	defer client.Close()
	err = a.sendPost(ctx, client)
	if err == nil || githost.RetryAfter(err) > 0 {
		return a.report(err, err)
	}
	// While the whole host fails, the posts keep their order. A post that fails alone must let the others pass.
	_, hostErr := client.DefaultBranch(ctx)
	if errs.Is(hostErr, errs.PermissionDenied) { // A token may have only the right to set statuses.
		hostErr = nil
	}
	return a.report(err, hostErr)
}

func (a postAttempt) sendPost(ctx context.Context, client *githost.Client) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	queued := a.post.GetStatus()
	if queued == nil {
		return a.updateComment(ctx, client)
	}
	status := commitStatus(queued, a.jobURL(queued.GetJobId()))
	status.PullRequest = queued.GetPullRequest()
	status.Ref = deployedRef(a.Store.Read().Job(queued.GetJobId()))
	return client.SetStatus(ctx, queued.GetCommit(), status)
}

// deployedRef returns the branch or tag that a job deploys, or "" if that is not known. The job may be nil.
func deployedRef(job *jobpb.Job) string {
	source := job.GetSpec().GetSource()
	namesCommit := job.GetCreatedBy() != "" && source.GetCommit() != ""
	if source == nil || namesCommit {
		return ""
	}
	return cmp.Or(source.GetRef(), "HEAD")
}

// updateComment lets the comment on a pull request show what the state has now. The comment is looked up each time,
// because a leader may have died after posting it, or somebody may have deleted it.
func (a postAttempt) updateComment(ctx context.Context, client *githost.Client) error {
	name := a.project.GetName()
	number := a.post.GetComment().GetNumber()
	found, err := client.FindComment(ctx, number, commentMarker(name))
	if err != nil {
		return err
	}
	tx := a.Store.Read()
	preview := tx.Preview(name, a.post.GetComment().GetWorkspace())
	body := commentText(name, preview, a.previewURLs(tx, preview), a.jobURL(preview.GetJobId()))
	if isGone(preview) && tx.Project(name).GetPullRequests().Find(number).GetEvicted() {
		body += "\n\nAnother pull request needed its place. The next push makes a new preview."
	}
	if (found == nil && isGone(preview)) || (found != nil && found.Body == body) {
		return nil
	}
	if err := a.beginPost(ctx, a.term, name); err != nil { // The search may have outlasted this leader's term.
		return err
	}
	if found == nil {
		return client.CreateComment(ctx, number, body)
	}
	return client.EditComment(ctx, number, found.ID, body)
}

// report says what follows from the result of the attempt. hostErr is set if the host fails as a whole.
func (a postAttempt) report(err, hostErr error) *commandpb.PostReport {
	report := &commandpb.PostReport{Project: a.project.GetName(), Sequence: a.post.GetSequence()}
	if a.project.GetSource().HostKind() == gitpb.GitHub {
		report.RetryAt = a.in(gitHubPace)
	}
	if err == nil {
		return report
	}
	report.Error = err.Error()
	report.Harmless = !a.isExpected()
	refusals := a.post.GetRefusals()
	switch {
	case !a.isExpected() && !errs.Is(err, errs.Unavailable):
		report.GiveUp = true
	case hostErr != nil:
		report.RetryAt = a.in(max(retryPause(a.box.GetFailures(), maxHostRetry), githost.RetryAfter(hostErr)))
	case errs.Is(err, errs.PermissionDenied), errs.Is(err, errs.Unauthenticated), errs.Is(err, errs.Unavailable):
		report.PostRetryAt = a.in(retryPause(refusals, maxRetryAfter))
		report.GiveUp = refusals+1 >= maxRefusals
	default: // The host lacks the commit, the pull request or its pipeline.
		report.Harmless = true
		report.PostRetryAt = a.in(retryPause(refusals, maxRetry))
		report.GiveUp = refusals+1 >= maxRejections
	}
	return report
}

// isExpected reports whether users count on the post. A host that was only detected may have a token that is meant
// for reading, until a status has arrived there.
func (a postAttempt) isExpected() bool {
	host := a.project.GetSource().GetHost()
	isConfigured := host.GetKind() != "" || len(host.GetSealedToken()) > 0 || a.project.GetPreviews() != nil
	return isConfigured || a.box.GetStatuses().GetDeliveredAt() != nil
}
