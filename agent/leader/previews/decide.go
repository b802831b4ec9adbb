package previews

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/notifypb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/internal/githost"
)

// records are what the cluster has about the pull requests of a project, by their numbers.
type records struct {
	project  *projectpb.Project
	previews map[uint64]*previewpb.Preview
	taken    map[uint64]bool // the pull request was skipped, and its workspace is in use

	declined   []*notifypb.Declined
	mayDecline bool // the cluster can set the statuses of pull requests without a preview
}

// answers are what the Git host has said. Nothing follows for a pull request that they do not mention.
type answers struct {
	defaultBranch string                         // empty if it is not known
	pulls         map[uint64]githost.PullRequest // open or not
	unknown       map[uint64]bool                // the repository has no such pull request
	outside       map[change]bool                // the change leaves the project's folder as it is
}

// change identifies what a pull request would change.
type change struct{ base, commit string }

func changeOf(pull githost.PullRequest) change { return change{pull.Base, pull.Commit} }

// decide returns the findings that bring the records in line with the answers: first the pull requests that are gone,
// and then the new and changed ones, the most recent first.
func decide(ours records, theirs *answers) (reports []*commandpb.PreviewReport) {
	for _, number := range ours.numbers() {
		if isGone(ours, theirs, number) {
			reports = append(reports, gone(number))
		}
	}
	room := previewpb.MaxPreviews - len(ours.previews)
	stale := staleWaiters(ours, theirs)
	for _, pull := range theirs.recentFirst() {
		if !isNews(ours, theirs, pull) {
			continue
		}
		switch {
		case ours.previews[pull.Number] != nil:
		case theirs.outside[changeOf(pull)]:
			continue
		case room > 0:
			room--
		case len(stale) > 0 && ours.overtakes(pull, stale[0]):
			reports = append(reports, gone(stale[0].GetNumber()))
			stale = stale[1:]
		default:
			continue
		}
		reports = append(reports, opened(pull))
	}
	return reports
}

func gone(number uint64) *commandpb.PreviewReport {
	return &commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Gone{Gone: number}}
}

func opened(pull githost.PullRequest) *commandpb.PreviewReport {
	open := &previewpb.PullRequest{
		Number: pull.Number,
		Title:  pull.Title,
		Branch: pull.Branch,
		Author: pull.Author,
		Url:    pull.URL,
		Commit: pull.Commit,
	}
	if !pull.UpdatedAt.IsZero() {
		open.UpdatedAt = timestamppb.New(pull.UpdatedAt)
	}
	return &commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Open{Open: open}}
}

func (a *answers) recentFirst() []githost.PullRequest {
	return slices.SortedFunc(maps.Values(a.pulls), func(a, b githost.PullRequest) int {
		return cmp.Or(b.UpdatedAt.Compare(a.UpdatedAt), cmp.Compare(a.Number, b.Number))
	})
}

// staleWaiters returns the waiting previews that may leave a full queue, the one with the oldest push first.
func staleWaiters(ours records, theirs *answers) (stale []*previewpb.Preview) {
	for number, p := range ours.previews {
		isUnchanged := !isNews(ours, theirs, theirs.pulls[number])
		if p.GetState() == previewpb.State_STATE_WAITING && !p.GetManual() && isUnchanged {
			stale = append(stale, p)
		}
	}
	slices.SortFunc(stale, previewpb.ComparePushes)
	return stale
}

// overtakes reports whether a pull request replaces a preview in a full queue. A commit for which there was no room
// before does not, because a mere comment, even the cluster's own, makes a pull request look recent.
func (r records) overtakes(pull githost.PullRequest, waiting *previewpb.Preview) bool {
	hadNoRoom := slices.ContainsFunc(r.declined, func(d *notifypb.Declined) bool {
		return d.GetCommit() == pull.Commit && d.GetReason() == notifypb.Declined_REASON_NO_ROOM
	})
	return r.mayDecline && !hadNoRoom && pull.UpdatedAt.After(waiting.LastPush())
}

// isGone reports whether the host has said something that ends the preview of a pull request.
func isGone(ours records, theirs *answers, number uint64) bool {
	pull, isMentioned := theirs.pulls[number]
	switch {
	case ours.previews[number].GetManual(): // Users may preview whatever they like, under any number.
		return isMentioned && !pull.Open
	case !isMentioned:
		return theirs.unknown[number]
	}
	mayBeFollowed := theirs.defaultBranch == "" && ours.followsDefaultBranch()
	return !ours.wants(pull) || (!ours.follows(pull.Base, theirs.defaultBranch) && !mayBeFollowed)
}

// wants reports whether a pull request may have a preview, whatever its base and its changes are.
func (r records) wants(pull githost.PullRequest) bool {
	return pull.Open && !pull.Fork && !pull.Bot && !pull.BranchDeleted && !r.lacksLabel(pull)
}

func (r records) lacksLabel(pull githost.PullRequest) bool {
	label := r.project.GetPreviews().GetLabel()
	return label != "" && !pull.Labels.Has(label)
}

// isNews reports whether a pull request should have a preview, and differs from what the cluster has recorded.
func isNews(ours records, theirs *answers, pull githost.PullRequest) bool {
	isOn := ours.project.GetPreviews() != nil && ours.project.GetSource().IsPolled()
	if !isOn || !ours.wants(pull) || pull.Commit == "" || !ours.follows(pull.Base, theirs.defaultBranch) {
		return false
	}
	p := ours.previews[pull.Number]
	if p == nil {
		skipped := ours.project.GetPullRequests().Find(pull.Number)
		isFreed := skipped.GetReason() == previewpb.Skipped_REASON_WORKSPACE_TAKEN && !ours.taken[pull.Number]
		return skipped.GetCommit() != pull.Commit || isFreed
	}
	differs := func(said, recorded string) bool { return cmp.Or(said, recorded) != recorded }
	hasNewText := differs(pull.Title, p.GetTitle()) || differs(pull.Branch, p.GetBranch()) ||
		differs(pull.Author, p.GetAuthor()) || differs(pull.URL, p.GetPullRequestUrl())
	hasNewCommit := !p.GetManual() && pull.Commit != p.GetCommit()
	return ours.isCompared(p) && (hasNewText || hasNewCommit)
}

// numbers returns the pull requests whose end would change the records, sorted.
func (r records) numbers() (numbers []uint64) {
	for number, p := range r.previews {
		if r.isCompared(p) {
			numbers = append(numbers, number)
		}
	}
	for _, s := range r.project.GetPullRequests().GetSkipped() {
		if r.previews[s.GetNumber()] == nil {
			numbers = append(numbers, s.GetNumber())
		}
	}
	slices.Sort(numbers)
	return numbers
}

// isCompared reports whether the host's answers can change a preview.
func (r records) isCompared(p *previewpb.Preview) bool {
	return p.GetState() != previewpb.State_STATE_REMOVING && p.GetRepository() == r.project.GetSource().GetUrl()
}

// follows reports whether a workspace follows the branch.
func (r records) follows(branch, defaultBranch string) bool {
	return slices.ContainsFunc(r.project.GetSource().GetBranches(), func(b *gitpb.Branch) bool {
		if isDefaultBranch(b) {
			return branch == defaultBranch
		}
		return branch == strings.TrimPrefix(b.GetRef(), "refs/heads/")
	})
}

func (r records) followsDefaultBranch() bool {
	return slices.ContainsFunc(r.project.GetSource().GetBranches(), isDefaultBranch)
}

func isDefaultBranch(b *gitpb.Branch) bool { return b.GetRef() == "" || b.GetRef() == "HEAD" }
