package githost

import (
	"context"
	"net/http"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/git/remote"
	"waypoint/internal/shorten"
)

// State is the state of a commit status. The values are those of GitHub and Gitea.
type State string

// The states.
const (
	Pending  State = "pending"
	Success  State = "success"
	Failure  State = "failure"
	Canceled State = "error" // Only GitLab has a state for this.
)

const (
	maxDescription = 140 // GitHub's limit
	maxTargetURL   = 255 // GitLab's limit
)

// Status is a commit status. It replaces the commit's status with the same context.
type Status struct {
	Context     string
	State       State
	Description string
	URL         string // may be empty

	// GitLab files a status under a ref. One of these tells it which, if the caller knows.
	PullRequest uint64
	Ref         string // a branch, a tag, or "HEAD" for the default branch
}

// content returns what all hosts get of a status.
func (s Status) content() map[string]any {
	content := map[string]any{
		"context":     s.Context,
		"state":       s.State,
		"description": shorten.Line(s.Description, maxDescription),
	}
	if s.URL != "" && len(s.URL) <= maxTargetURL {
		content["target_url"] = s.URL
	}
	return content
}

// SetStatus sets a status of a commit. It may be repeated. At GitLab, it leaves out a status that would hide the
// result of a merge request's pipeline, and the error is of kind NotFound while that pipeline is missing.
func (c *Client) SetStatus(ctx context.Context, commit string, s Status) error {
	if err := remote.CheckCommit(commit); err != nil {
		return err
	}
	if c.kind == gitpb.GitLab {
		return c.setGitLabStatus(ctx, commit, s)
	}
	err := c.write(ctx, setStatus, http.MethodPost, c.repository+"/statuses/"+commit, s.content())
	if c.isGitea() && errs.Is(err, errs.Unavailable) && RetryAfter(err) == 0 {
		// Gitea answers 500 for a commit that it lacks, such as one that a user has not pushed.
		path := c.repository + "/git/commits/" + commit + "?stat=false&files=false"
		if lookupErr := c.get(ctx, setStatus, path, &struct{}{}); errs.Is(lookupErr, errs.NotFound) {
			return lookupErr
		}
	}
	return err
}
