package previews

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/internal/githost"
)

// records are what the cluster has about the pull requests of a project, by their numbers.
type records struct {
	project  *projectpb.Project
	previews map[uint64]*previewpb.Preview
	taken    map[uint64]bool // the pull request was skipped, and its workspace is in use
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
// and then the new and changed ones, oldest first.
func decide(ours records, theirs *answers) (reports []*commandpb.PreviewReport) {
	for _, number := range ours.numbers() {
		if isGone(ours, theirs, number) {
			reports = append(reports, &commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Gone{Gone: number}})
		}
	}
	room := previewpb.MaxPreviews - len(ours.previews)
	for _, number := range slices.Sorted(maps.Keys(theirs.pulls)) {
		pull := theirs.pulls[number]
		if !isNews(ours, theirs, pull) {
			continue
		}
		if ours.previews[number] == nil {
			if room <= 0 || theirs.outside[changeOf(pull)] {
				continue
			}
			room--
		}
		open := &previewpb.PullRequest{
			Number: number,
			Title:  pull.Title,
			Branch: pull.Branch,
			Author: pull.Author,
			Url:    pull.URL,
			Commit: pull.Commit,
		}
		reports = append(reports, &commandpb.PreviewReport{Finding: &commandpb.PreviewReport_Open{Open: open}})
	}
	return reports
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
	return !isBuildable(pull) || (!ours.follows(pull.Base, theirs.defaultBranch) && !mayBeFollowed)
}

func isBuildable(pull githost.PullRequest) bool {
	return pull.Open && !pull.Fork && !pull.BranchDeleted
}

// isNews reports whether a pull request should have a preview, and differs from what the cluster has recorded.
func isNews(ours records, theirs *answers, pull githost.PullRequest) bool {
	isOn := ours.project.GetPreviews() != nil && ours.project.GetSource().IsPolled()
	if !isOn || !isBuildable(pull) || pull.Commit == "" || !ours.follows(pull.Base, theirs.defaultBranch) {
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
