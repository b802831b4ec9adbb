package previewpb

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	// DefaultLimit and MaxLimit are the default and the highest value of Settings.Limit.
	DefaultLimit = 5
	MaxLimit     = 100
	// MaxPreviews is how many previews a project may have, with those that wait.
	MaxPreviews = 200
)

// Workspace returns the name of the workspace that shows a pull request: "pr-42".
func Workspace(number uint64) string { return "pr-" + strconv.FormatUint(number, 10) }

// Word returns the state for people: "ready".
func (x State) Word() string { return strings.ToLower(strings.TrimPrefix(x.String(), "STATE_")) }

// PullRequest returns what the preview has recorded of its pull request.
func (x *Preview) PullRequest() *PullRequest {
	return &PullRequest{
		Number: x.GetNumber(),
		Title:  x.GetTitle(),
		Branch: x.GetBranch(),
		Author: x.GetAuthor(),
		Url:    x.GetPullRequestUrl(),
		Commit: x.GetCommit(),
	}
}

// Find returns the entry of a pull request that was skipped, or nil.
func (x *Comparison) Find(number uint64) *Skipped {
	for _, s := range x.GetSkipped() {
		if s.GetNumber() == number {
			return s
		}
	}
	return nil
}

// Explain says why the pull request has no preview, and how it gets one.
func (x *Skipped) Explain() string {
	if x.GetReason() == Skipped_REASON_DESTROYED {
		return "a user has destroyed its preview: the next push makes a new one"
	}
	return fmt.Sprintf(`workspace %s was made by hand, and is left alone: `+
		`to get a preview, remove it with "waypoint workspace destroy %[1]s"`, Workspace(x.GetNumber()))
}
