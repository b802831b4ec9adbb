package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// maxDeclinedPosts is how many statuses of declined pull requests are queued at a time. Strangers can open any number
// of pull requests, and must neither hold up the other posts nor push them out of the queue.
const maxDeclinedPosts = 10

// setDeclined replaces the list of the pull requests that get a status without a preview.
func setDeclined(o *op, project string, all []*notifypb.Declined) {
	box := editHostOutbox(o, project, o.Project(project).GetSource().GetUrl())
	if box == nil || !o.active(nodeVersion6) {
		return
	}
	known := map[uint64]*notifypb.Declined{}
	for _, d := range box.GetDeclined() {
		known[d.GetNumber()] = d
	}
	box.Declined = nil
	for _, d := range all {
		old := known[d.GetNumber()]
		d = proto.CloneOf(d)
		d.Announced = old.GetAnnounced() && old.GetCommit() == d.GetCommit() && old.GetReason() == d.GetReason()
		box.Declined = append(box.Declined, d)
	}
	announceDeclined(o, box)
	state.Put(o.WriteTx, box)
}

// announceDeclined queues the next statuses of declined pull requests. It leaves out a commit that has the status of a
// preview, or else anybody could turn a failure into a success by opening a second pull request for the commit.
func announceDeclined(o *op, box *notifypb.HostOutbox) {
	hasStatus := map[string]bool{}
	for _, status := range box.GetPreviews() {
		hasStatus[status.GetCommit()] = true
	}
	for _, skipped := range o.Project(box.GetProject()).GetPullRequests().GetSkipped() {
		hasStatus[skipped.GetCommit()] = true
	}
	room := maxDeclinedPosts
	for _, post := range box.GetQueue() {
		if post.GetStatus().GetPhase() == notifypb.CommitStatus_PHASE_DECLINED {
			room--
		}
	}
	for _, d := range box.GetDeclined() {
		if hasStatus[d.GetCommit()] {
			d.Announced = false // Its status is due again when that preview is gone.
			continue
		}
		if d.GetAnnounced() || room <= 0 || len(box.GetQueue()) >= maxPosts {
			continue
		}
		status := previewStatus(o, box.GetProject(), d.GetNumber(), d.GetCommit())
		status.Phase = notifypb.CommitStatus_PHASE_DECLINED
		status.Reason = d.GetReason()
		enqueuePost(box, &notifypb.Post{Status: status})
		d.Announced = true
		room--
	}
}
