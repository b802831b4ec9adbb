package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/notifypb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// The outbox of a Git host works like that of a target, except that its posts are sent, and may fail, one by one.

// maxPosts is how many posts wait for the Git host of a project.
const maxPosts = 500

// takesPosts reports whether posts can be sent to the host of a repository, which may be nil.
func takesPosts(source *gitpb.Source) bool { return source.HostKind() != "" && source.HasHostToken() }

// editHostOutbox returns a copy of a project's outbox, or nil unless posts about the repository at url can be sent.
func editHostOutbox(o *op, project, url string) *notifypb.HostOutbox {
	source := o.Project(project).GetSource()
	if !o.active(nodeVersion5) || !o.isSameRepository(source.GetUrl(), url) || !takesPosts(source) {
		return nil
	}
	if box := o.HostOutbox(project); box != nil {
		return proto.CloneOf(box)
	}
	return &notifypb.HostOutbox{
		Project:  project,
		Sequence: uint64(o.position.time.UnixNano()), // A late report about an earlier outbox must match no post.
		Statuses: &notifypb.Status{},
		Comments: &notifypb.Status{},
	}
}

// enqueuePost adds a post to the end of the queue, and removes an earlier post about the same thing.
func enqueuePost(box *notifypb.HostOutbox, post *notifypb.Post) {
	if len(box.GetQueue()) == 0 {
		box.Dropped = 0
	}
	box.Queue = slices.DeleteFunc(box.Queue, func(old *notifypb.Post) bool {
		return old.GetComment().GetNumber() == post.GetComment().GetNumber() &&
			old.GetStatus().GetCommit() == post.GetStatus().GetCommit() &&
			old.GetStatus().GetContext() == post.GetStatus().GetContext()
	})
	if len(box.GetQueue()) >= maxPosts {
		// A status from the middle goes. The oldest may end what the host shows as pending, and people read the newest.
		isStatus := func(p *notifypb.Post) bool { return p.GetStatus() != nil }
		at := maxPosts/2 + max(slices.IndexFunc(box.Queue[maxPosts/2:], isStatus), 0)
		box.Queue = slices.Delete(box.Queue, at, at+1)
		box.Dropped++
	}
	box.Sequence++
	post.Sequence = box.GetSequence()
	box.Queue = append(box.Queue, post)
}

// resetHostOutbox follows a change of a project's repository, which was old before. What waits never goes to
// another repository. With new settings or credentials for the same one, it is tried again at once.
func resetHostOutbox(o *op, project string, old *gitpb.Source) {
	source := o.Project(project).GetSource()
	sameURL := source.GetUrl() == old.GetUrl()
	if sameURL && proto.Equal(source.GetHost(), old.GetHost()) && bytes.Equal(source.GetSealed(), old.GetSealed()) {
		return
	}
	movePreviews(o, project)
	box := proto.CloneOf(o.HostOutbox(project))
	switch {
	case box == nil:
	case !o.isSameRepository(source.GetUrl(), old.GetUrl()) || !takesPosts(source):
		state.Delete(o.WriteTx, box)
		endStatusesAfterRename(o, box, old)
	default:
		if box.GetStatuses().GetFailingSince() != nil {
			box.Declined = nil // Their statuses may have been given up. The leader reports them again.
		}
		if box.GetFailures() > 0 {
			box.Failures = 0
			box.RetryAt = nil
		}
		box.Statuses = &notifypb.Status{DeliveredAt: box.GetStatuses().GetDeliveredAt()}
		box.Comments = &notifypb.Status{DeliveredAt: box.GetComments().GetDeliveredAt()}
		for _, post := range box.GetQueue() {
			post.Refusals = 0
			post.RetryAt = nil
		}
		state.Put(o.WriteTx, box)
	}
	for _, row := range o.Previews(project) {
		announcePreview(o, row)
	}
}

// postAttempt records that the leader is about to send a post, for the same reasons as notifyAttempt.
func postAttempt(o *op, c *commandpb.PostAttempt) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	box := proto.CloneOf(o.HostOutbox(c.GetProject()))
	if len(box.GetQueue()) == 0 {
		return nil, errs.New(errs.Conflict, "project %q has nothing to send to its Git host", c.GetProject())
	}
	box.RetryAt = c.GetRetryAt()
	state.Put(o.WriteTx, box)
	return done(c.GetProject()), nil
}

// postReport records the result of an attempt. If a newer post has replaced the one that was sent, only what the
// report says about the whole host counts.
func postReport(o *op, c *commandpb.PostReport) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	box := proto.CloneOf(o.HostOutbox(c.GetProject()))
	if box == nil {
		return unchanged(), nil
	}
	box.RetryAt = c.GetRetryAt()
	isFinished := c.GetError() == "" || c.GetGiveUp()
	if isFinished || c.GetPostRetryAt() != nil {
		box.Failures = 0
	} else {
		box.Failures++
	}
	at := slices.IndexFunc(box.GetQueue(), func(p *notifypb.Post) bool { return p.GetSequence() == c.GetSequence() })
	if at >= 0 {
		post := box.Queue[at]
		if isFinished {
			box.Queue = slices.Delete(box.Queue, at, at+1)
		} else if c.GetPostRetryAt() != nil {
			post.Refusals++
			post.RetryAt = c.GetPostRetryAt()
		}
		notePostResult(o, box, post, c)
	}
	announceDeclined(o, box)
	state.Put(o.WriteTx, box)
	return done(c.GetProject()), nil
}

// notePostResult records how the posts of one kind are going. Statuses and comments need different permissions.
func notePostResult(o *op, box *notifypb.HostOutbox, post *notifypb.Post, c *commandpb.PostReport) {
	isComment := post.GetComment() != nil
	status := box.GetStatuses()
	if isComment {
		status = box.GetComments()
	}
	if c.GetError() != "" {
		status.Error = c.GetError()
		if !c.GetHarmless() {
			status.FailingSince = cmp.Or(status.GetFailingSince(), o.now)
		}
		return
	}
	status.DeliveredAt = o.now
	isRefused := func(p *notifypb.Post) bool { return p.GetRefusals() > 0 && (p.GetComment() != nil) == isComment }
	if !slices.ContainsFunc(box.GetQueue(), isRefused) {
		status.Error = ""
		status.FailingSince = nil
	}
}
