package previews

import (
	"cmp"
	"slices"

	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/internal/githost"
)

// maxDeclined is how many pull requests without a preview get a status: those that have changed last.
const maxDeclined = 1000

// decline returns a finding with the open pull requests whose commits get no status from a preview, unless they are
// recorded already. A branch that requires the status would wait for it forever. The records must have the results of
// decide, and the answers must be complete.
func decline(ours records, theirs *answers) []*commandpb.PreviewReport {
	if !ours.mayDecline || !ours.project.GetSource().IsPolled() {
		return nil
	}
	var all []*notifypb.Declined
	for _, pull := range theirs.recentFirst() {
		reason := whyNoPreview(ours, theirs, pull)
		if reason != notifypb.Declined_REASON_UNSPECIFIED && len(all) < maxDeclined {
			all = append(all, &notifypb.Declined{Number: pull.Number, Commit: pull.Commit, Reason: reason})
		}
	}
	slices.SortFunc(all, func(a, b *notifypb.Declined) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	isSame := func(a, b *notifypb.Declined) bool {
		return a.GetNumber() == b.GetNumber() && a.GetCommit() == b.GetCommit() && a.GetReason() == b.GetReason()
	}
	if slices.EqualFunc(all, ours.declined, isSame) {
		return nil
	}
	finding := &commandpb.PreviewReport_Declined{Declined: &commandpb.DeclinedPullRequests{All: all}}
	return []*commandpb.PreviewReport{{Finding: finding}}
}

// whyNoPreview returns no reason if the commit of a pull request needs no status, has one, or is about to get one.
func whyNoPreview(ours records, theirs *answers, pull githost.PullRequest) notifypb.Declined_Reason {
	p := ours.previews[pull.Number]
	isLive := p != nil && ours.isCompared(p)
	isSkipped := ours.project.GetPullRequests().Find(pull.Number).GetCommit() == pull.Commit
	isQueueFull := p == nil && len(ours.previews) >= previewpb.MaxPreviews
	removalFails := p.GetState() == previewpb.State_STATE_REMOVING && p.GetFailures() > 0
	switch {
	case !pull.Open, pull.BranchDeleted, pull.Commit == "": // It cannot be merged.
	case isSkipped, isLive && p.GetCommit() == pull.Commit:
	case p.GetManual() && p.GetState() != previewpb.State_STATE_REMOVING:
		return notifypb.Declined_REASON_MANUAL
	case pull.Fork:
		return notifypb.Declined_REASON_FORK
	case pull.Bot:
		return notifypb.Declined_REASON_BOT
	case ours.project.GetPreviews() == nil:
		return notifypb.Declined_REASON_PREVIEWS_OFF
	case theirs.defaultBranch == "" && ours.followsDefaultBranch(): // The next comparison tells.
	case !ours.follows(pull.Base, theirs.defaultBranch):
		return notifypb.Declined_REASON_OTHER_BASE
	case ours.lacksLabel(pull):
		return notifypb.Declined_REASON_NO_LABEL
	case theirs.outside[changeOf(pull)]:
		return notifypb.Declined_REASON_OUTSIDE_PATH
	case isQueueFull, removalFails:
		return notifypb.Declined_REASON_NO_ROOM
	}
	return notifypb.Declined_REASON_UNSPECIFIED
}
