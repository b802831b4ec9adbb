package fsm

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/fsm/state"
)

// This file queues commit statuses and comments. It does so in the command that changes a job or a preview, so a new
// leader loses none.

// supersededBy begins the error of a job whose work a newer job does.
const supersededBy = "superseded by job "

// commitOf returns the commit that a job deploys, or "" while that is not known.
func commitOf(job *jobpb.Job) string {
	return cmp.Or(job.GetSpec().GetSource().GetCommit(), job.GetCommit())
}

// noteCommit records the commit that a runner has found for the branch or tag of a job.
func noteCommit(o *op, row *jobpb.Job, commit string) {
	isHash := (len(commit) == 40 || len(commit) == 64) && strings.Trim(commit, "0123456789abcdef") == ""
	isNews := row.GetSpec().GetSource().GetCommit() == "" && commit != row.GetCommit()
	if !o.active(nodeVersion5) || !isHash || !isNews {
		return
	}
	announceJobAs(o, row, notifypb.CommitStatus_PHASE_SUPERSEDED) // An earlier attempt may have found another commit.
	row.Commit = commit
	announceJob(o, row)
}

// announceJob queues the status for a job's state, if the job deploys a commit from its project's repository.
func announceJob(o *op, job *jobpb.Job) { announceJobAs(o, job, phaseOfJob(job)) }

func announceJobAs(o *op, job *jobpb.Job, phase notifypb.CommitStatus_Phase) {
	spec := job.GetSpec()
	fromRepository := commitOf(job) != "" && spec.GetUploadId() == "" && spec.GetFolder() == ""
	if spec.GetOperation() != jobpb.Operation_OPERATION_UP || !fromRepository {
		return
	}
	if spec.GetRehearsal() && o.active(nodeVersion6) {
		return
	}
	if o.Preview(spec.GetProject(), spec.GetWorkspace()) != nil {
		return // A preview has one status for all of its jobs.
	}
	box := editHostOutbox(o, spec.GetProject(), spec.GetSource().GetUrl())
	if box == nil {
		return
	}
	enqueuePost(box, &notifypb.Post{Status: &notifypb.CommitStatus{
		Commit:    commitOf(job),
		Context:   path.Join("waypoint", spec.GetProject(), spec.GetWorkspace(), spec.GetApp()),
		Workspace: spec.GetWorkspace(),
		Phase:     phase,
		JobId:     job.GetId(),
	}})
	state.Put(o.WriteTx, box)
}

func phaseOfJob(job *jobpb.Job) notifypb.CommitStatus_Phase {
	switch job.GetState() {
	case jobpb.State_STATE_QUEUED:
		return notifypb.CommitStatus_PHASE_QUEUED
	case jobpb.State_STATE_RUNNING:
		return notifypb.CommitStatus_PHASE_DEPLOYING
	case jobpb.State_STATE_SUCCEEDED:
		if stages := job.GetStages(); len(stages) == 1 && stages[0].GetName() == "fetch" {
			return notifypb.CommitStatus_PHASE_UNCHANGED
		}
		return notifypb.CommitStatus_PHASE_DEPLOYED
	case jobpb.State_STATE_CANCELED:
		if strings.HasPrefix(job.GetError(), supersededBy) {
			return notifypb.CommitStatus_PHASE_SUPERSEDED
		}
		return notifypb.CommitStatus_PHASE_CANCELED
	}
	return notifypb.CommitStatus_PHASE_FAILED
}

// announcePreview queues the status and the comment of a preview that has changed, or that was removed.
func announcePreview(o *op, row *previewpb.Preview) {
	box := editHostOutbox(o, row.GetProject(), row.GetRepository())
	if box == nil {
		return
	}
	if row.GetState() == previewpb.State_STATE_REMOVING {
		endPreviewStatus(box, row.GetWorkspace(), notifypb.CommitStatus_PHASE_CANCELED)
	} else {
		job := o.Job(row.GetJobId())
		status := previewStatus(o, row.GetProject(), row.GetNumber(), cmp.Or(row.GetCommit(), commitOf(job)))
		status.Phase = phaseOfPreview(row, job)
		status.JobId = row.GetJobId()
		if row.GetOverdue() {
			status.Phase = notifypb.CommitStatus_PHASE_DECLINED
			status.Reason = notifypb.Declined_REASON_NO_ROOM
		}
		setPreviewStatus(box, status)
	}
	enqueuePost(box, &notifypb.Post{Comment: &notifypb.Comment{Number: row.GetNumber(), Workspace: row.GetWorkspace()}})
	state.Put(o.WriteTx, box)
}

// announceNoPreview queues a failure for the commit of a pull request that cannot have a preview.
func announceNoPreview(o *op, project string, number uint64, commit string) {
	box := editHostOutbox(o, project, o.Project(project).GetSource().GetUrl())
	if box == nil || commit == "" {
		return
	}
	status := previewStatus(o, project, number, commit)
	status.Phase = notifypb.CommitStatus_PHASE_FAILED
	enqueuePost(box, &notifypb.Post{Status: status})
	state.Put(o.WriteTx, box)
}

// previewStatus returns a status without a phase. All previews share its context, so a host can require it for merges.
func previewStatus(o *op, project string, number uint64, commit string) *notifypb.CommitStatus {
	status := &notifypb.CommitStatus{
		Commit:    commit,
		Context:   "waypoint/" + project + "/preview",
		Workspace: previewpb.Workspace(number),
	}
	if o.active(nodeVersion6) {
		status.PullRequest = number
	}
	return status
}

// phaseOfPreview returns how far the commit of a preview has come. The preview's job may be nil.
func phaseOfPreview(row *previewpb.Preview, job *jobpb.Job) notifypb.CommitStatus_Phase {
	switch row.GetState() {
	case previewpb.State_STATE_WAITING:
		return notifypb.CommitStatus_PHASE_WAITING
	case previewpb.State_STATE_COPYING:
		return notifypb.CommitStatus_PHASE_COPYING
	case previewpb.State_STATE_DEPLOYING:
		return notifypb.CommitStatus_PHASE_DEPLOYING
	}
	deploys := job.GetSpec().GetOperation() == jobpb.Operation_OPERATION_UP
	switch {
	case row.GetDueAt() != nil && row.GetFailures() == 0 && job != nil: // The state is that of an earlier commit.
		return notifypb.CommitStatus_PHASE_QUEUED
	case job.GetState() == jobpb.State_STATE_CANCELED:
		return notifypb.CommitStatus_PHASE_CANCELED
	case row.GetState() != previewpb.State_STATE_READY:
		return notifypb.CommitStatus_PHASE_FAILED
	case deploys && row.GetCommit() != "" && commitOf(job) != row.GetCommit(): // A user has deployed other code.
		return notifypb.CommitStatus_PHASE_SUPERSEDED
	}
	return notifypb.CommitStatus_PHASE_DEPLOYED
}

// setPreviewStatus queues the status of a preview if it is news, and ends that of an earlier commit.
func setPreviewStatus(box *notifypb.HostOutbox, status *notifypb.CommitStatus) {
	at := previewStatusIndex(box, status.GetWorkspace())
	if at >= 0 && box.Previews[at].GetCommit() == status.GetCommit() {
		last := box.Previews[at]
		hasResult := !isPending(last) && last.GetPhase() != notifypb.CommitStatus_PHASE_DECLINED
		bothFinal := hasResult && !isPending(status) // The result stays when its job is pruned.
		if last.GetJobId() == status.GetJobId() && (bothFinal || last.GetPhase() == status.GetPhase()) {
			return
		}
	}
	// If the commit is the same, the new status replaces this one in the queue.
	endPreviewStatus(box, status.GetWorkspace(), notifypb.CommitStatus_PHASE_SUPERSEDED)
	if status.GetCommit() != "" {
		box.Previews = append(box.Previews, status)
		enqueuePost(box, &notifypb.Post{Status: proto.CloneOf(status)})
	}
}

// endPreviewStatus forgets the last status of a preview. If that status is pending, it gets a final phase.
func endPreviewStatus(box *notifypb.HostOutbox, workspace string, phase notifypb.CommitStatus_Phase) {
	at := previewStatusIndex(box, workspace)
	if at < 0 {
		return
	}
	last := box.Previews[at]
	box.Previews = slices.Delete(box.Previews, at, at+1)
	if isPending(last) {
		last.Phase = phase
		enqueuePost(box, &notifypb.Post{Status: last})
	}
}

func previewStatusIndex(box *notifypb.HostOutbox, workspace string) int {
	return slices.IndexFunc(box.GetPreviews(), func(s *notifypb.CommitStatus) bool {
		return s.GetWorkspace() == workspace
	})
}

func isPending(s *notifypb.CommitStatus) bool {
	return s.GetPhase() <= notifypb.CommitStatus_PHASE_DEPLOYING
}
