package githost

import (
	"context"
	"errors"
	"net/http"
	"net/url"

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
}

// SetStatus sets a status of a commit. It may be repeated.
func (c *Client) SetStatus(ctx context.Context, commit string, s Status) error {
	if err := remote.CheckCommit(commit); err != nil {
		return err
	}
	content := map[string]any{
		"context":     s.Context,
		"state":       s.State,
		"description": shorten.Line(s.Description, maxDescription),
	}
	if s.URL != "" && len(s.URL) <= maxTargetURL {
		content["target_url"] = s.URL
	}
	if c.kind == gitpb.GitLab {
		if err := c.adaptToGitLab(ctx, commit, s, content); err != nil {
			return err
		}
	}
	err := c.write(ctx, setStatus, http.MethodPost, c.repository+"/statuses/"+commit, content)
	if errors.Is(err, errSameState) {
		return nil
	}
	if c.isGitea() && errs.Is(err, errs.Unavailable) && RetryAfter(err) == 0 {
		// Gitea answers 500 for a commit that it lacks, such as one that a user has not pushed.
		path := c.repository + "/git/commits/" + commit + "?stat=false&files=false"
		if lookupErr := c.get(ctx, setStatus, path, &struct{}{}); errs.Is(lookupErr, errs.NotFound) {
			return lookupErr
		}
	}
	return err
}

// adaptToGitLab puts a status into GitLab's words, and into the pipeline in which it is pending. GitLab would choose
// the commit's newest pipeline, and an older one would wait forever.
func (c *Client) adaptToGitLab(ctx context.Context, commit string, s Status, content map[string]any) error {
	switch s.State {
	case Failure:
		content["state"] = "failed"
	case Canceled:
		content["state"] = "canceled"
	}
	var earlier []struct {
		Status   string `json:"status"`
		Ref      string `json:"ref"`
		Pipeline int64  `json:"pipeline_id"`
	}
	path := c.repository + "/repository/commits/" + commit + "/statuses?per_page=100&name=" + url.QueryEscape(s.Context)
	if err := c.get(ctx, setStatus, path, &earlier); err != nil {
		return err
	}
	for _, status := range earlier {
		if status.Status != string(Pending) {
			continue
		}
		content["ref"] = status.Ref
		if status.Pipeline != 0 { // Old versions do not name it.
			content["pipeline_id"] = status.Pipeline
		}
	}
	return nil
}
