package githost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"waypoint/errs"
)

// At GitLab, a status is a job in a pipeline, and one pipeline decides whether a merge request can be merged: its head
// pipeline. GitLab's Ci::CreateCommitStatusService makes a new pipeline unless the commit, the ref and the ID all match
// one. Some versions also make any pipeline at the tip of a branch the head pipeline when it gets a status. So a status
// for the head of a merge request goes into the pipeline that GitLab itself chooses, and into no other of its branch.

// pipeline is a pipeline as GitLab describes one. Without an ID, it stands for the newest one of its commit and ref,
// which GitLab makes if there is none.
type pipeline struct {
	ID      int64  `json:"id"`
	Project int64  `json:"project_id"`
	SHA     string `json:"sha"`
	Ref     string `json:"ref"`
	Status  string `json:"status"`
	Source  string `json:"source"`
}

func (p pipeline) isForMergeRequest() bool { return strings.HasPrefix(p.Ref, "refs/merge-requests/") }

// isExternal reports whether the pipeline has only statuses, and no jobs of GitLab's CI.
func (p pipeline) isExternal() bool { return p.Source == "external" }

// blocksMerge reports whether the pipeline has ended without success.
func (p pipeline) blocksMerge() bool {
	return p.Status == "failed" || p.Status == "canceled" || p.Status == "skipped"
}

// mergeRequest is what decides where a status belongs.
type mergeRequest struct {
	pull
	HeadPipeline *pipeline `json:"head_pipeline"` // may be that of an earlier commit

	pipelines []pipeline // the newest ones, in the order in which GitLab prefers them as the head pipeline
}

func (m *mergeRequest) isFork() bool { return m.SourceProject != m.TargetProject }

// gitLabStatus is one attempt to set a status.
type gitLabStatus struct {
	Status
	client *Client
	commit string
}

func (c *Client) setGitLabStatus(ctx context.Context, commit string, status Status) (err error) {
	s := gitLabStatus{Status: status, client: c, commit: commit}
	s.Ref = strings.TrimPrefix(strings.TrimPrefix(s.Ref, "refs/heads/"), "refs/tags/")
	if s.Ref == "HEAD" {
		if s.Ref, err = c.DefaultBranch(ctx); err != nil {
			return err
		}
	}
	targets, err := s.targets(ctx)
	if err != nil {
		return err
	}
	for _, target := range targets {
		if err := s.post(ctx, target); err != nil {
			return err
		}
	}
	return nil
}

// targets returns the pipelines that get the status. Those in which it is pending would otherwise wait forever.
func (s gitLabStatus) targets(ctx context.Context) ([]pipeline, error) {
	request, err := s.findMergeRequest(ctx)
	if err != nil {
		return nil, err
	}
	own, err := s.pipelinesOfCommit(ctx, request)
	if err != nil {
		return nil, err
	}
	pending, err := s.findPending(ctx, own)
	switch {
	case err != nil:
		return nil, err
	case request.SHA == s.commit && len(own) > 0:
		return s.targetsAtHead(ctx, request, own[0], pending)
	case len(pending) > 0 || request.isFork(): // The branch of a fork may have the name of any branch here.
		return pending, nil
	case request.SHA == s.commit:
		if err := s.checkNoPipelineIsDue(ctx, request); err != nil {
			return nil, err
		}
	}
	return []pipeline{{SHA: s.commit, Ref: cmp.Or(request.SourceBranch, s.Ref)}}, nil
}

// targetsAtHead is targets for the newest commit of a merge request.
func (s gitLabStatus) targetsAtHead(
	ctx context.Context, request *mergeRequest, head pipeline, pending []pipeline,
) (targets []pipeline, err error) {
	for _, p := range pending {
		if p.ID != head.ID && p.Ref != request.SourceBranch {
			targets = append(targets, p)
		}
	}
	if request.isFork() && head.Project != request.TargetProject {
		return targets, nil
	}
	hides, err := s.hidesResult(ctx, head)
	if err != nil || hides {
		return targets, err
	}
	return append(targets, head), nil
}

// hidesResult reports whether the status would take the place of a pipeline's bad result. GitLab computes the result
// anew from the jobs. A pipeline that has not started, as after a mistake in its file, has no job that keeps it red.
func (s gitLabStatus) hidesResult(ctx context.Context, p pipeline) (bool, error) {
	if !p.blocksMerge() || p.isExternal() {
		return false, nil
	}
	if s.State == Pending {
		return true, nil
	}
	var details struct {
		StartedAt string `json:"started_at"`
	}
	err := s.get(ctx, &details, "/pipelines/%d", p.ID)
	return details.StartedAt == "", err
}

// checkNoPipelineIsDue returns an error if GitLab may still make a pipeline for the commit. Until then, the status
// alone would let the merge request pass.
func (s gitLabStatus) checkNoPipelineIsDue(ctx context.Context, request *mergeRequest) error {
	var recent []pipeline
	if err := s.get(ctx, &recent, "/pipelines"); err != nil {
		return err
	}
	hadCI := slices.ContainsFunc(request.pipelines, func(p pipeline) bool { return !p.isExternal() })
	if hadCI || slices.ContainsFunc(recent, pipeline.isForMergeRequest) {
		return s.client.fail(errs.NotFound, setStatus,
			"merge request %d has no pipeline for its newest commit, and a status must not stand in for one", request.IID)
	}
	return nil
}

// findMergeRequest returns the merge request that the status concerns, or an empty one.
func (s gitLabStatus) findMergeRequest(ctx context.Context) (*mergeRequest, error) {
	request := &mergeRequest{}
	number, err := s.findNumber(ctx)
	if err != nil || number == 0 {
		return request, err
	}
	err = s.get(ctx, request, "/merge_requests/%d", number)
	if errs.Is(err, errs.NotFound) {
		return request, nil // It was deleted, and its status must still end.
	}
	if err != nil {
		return nil, err
	}
	if err := s.get(ctx, &request.pipelines, "/merge_requests/%d/pipelines?per_page=%d", number, pageSize); err != nil {
		return nil, err
	}
	if head := request.HeadPipeline; head != nil && !slices.Contains(request.pipelines, *head) {
		request.pipelines = append(request.pipelines, *head)
	}
	slices.SortStableFunc(request.pipelines, comparePipelines)
	return request, nil
}

// comparePipelines orders like Ci::PipelinesForMergeRequestFinder: merge request pipelines first, and then the newest.
func comparePipelines(a, b pipeline) int {
	switch {
	case a.isForMergeRequest() == b.isForMergeRequest():
		return cmp.Compare(b.ID, a.ID)
	case a.isForMergeRequest():
		return -1
	}
	return 1
}

// findNumber returns the number of the merge request, or 0. A branch that a workspace follows may have one too.
func (s gitLabStatus) findNumber(ctx context.Context) (uint64, error) {
	if s.PullRequest != 0 {
		return s.PullRequest, nil
	}
	query := url.Values{"state": {"opened"}, "order_by": {"updated_at"}}
	if s.Ref != "" {
		query.Set("source_branch", s.Ref)
	}
	var open []mergeRequest
	err := s.get(ctx, &open, "/merge_requests?per_page=%d&%s", pageSize, query.Encode())
	if errs.Is(err, errs.PermissionDenied) {
		return 0, nil // The project has switched merge requests off.
	}
	for _, request := range open {
		matches := request.SourceBranch == s.Ref || (s.Ref == "" && request.SHA == s.commit)
		if matches && !request.isFork() {
			return request.IID, err
		}
	}
	return 0, err
}

// pipelinesOfCommit returns the pipelines of a merge request that test the commit, in their order. A merged results
// pipeline runs on a child of the commit. Such a pipeline matters only if it is the first one, or has not ended.
func (s gitLabStatus) pipelinesOfCommit(ctx context.Context, request *mergeRequest) (own []pipeline, err error) {
	for _, p := range request.pipelines {
		var merge struct {
			Parents []string `json:"parent_ids"`
		}
		isMergedResult := p.isForMergeRequest() && !strings.HasSuffix(p.Ref, "/head")
		hasEnded := p.blocksMerge() || p.Status == "success"
		if isMergedResult && (len(own) == 0 || !hasEnded) {
			err := s.get(ctx, &merge, "/repository/commits/%s?stats=false", url.PathEscape(p.SHA))
			if err != nil && !errs.Is(err, errs.NotFound) {
				return nil, err
			}
		}
		if p.SHA == s.commit || slices.Contains(merge.Parents, s.commit) {
			own = append(own, p)
		}
	}
	return own, nil
}

// findPending returns the pipelines in which the status is pending.
func (s gitLabStatus) findPending(ctx context.Context, own []pipeline) (pending []pipeline, err error) {
	commits := []string{s.commit}
	for _, p := range own {
		if !slices.Contains(commits, p.SHA) {
			commits = append(commits, p.SHA)
		}
	}
	for _, commit := range commits {
		var earlier []struct {
			Status   State  `json:"status"`
			Ref      string `json:"ref"`
			Pipeline int64  `json:"pipeline_id"` // Old versions do not name it.
		}
		err := s.get(ctx, &earlier, "/repository/commits/%s/statuses?per_page=%d&name=%s",
			url.PathEscape(commit), pageSize, url.QueryEscape(s.Context))
		if err != nil {
			return nil, err
		}
		for _, status := range earlier {
			if status.Status == Pending {
				pending = append(pending, pipeline{ID: status.Pipeline, SHA: commit, Ref: status.Ref})
			}
		}
	}
	return pending, nil
}

// get reads a path below that of the repository.
func (s gitLabStatus) get(ctx context.Context, answer any, format string, args ...any) error {
	return s.client.get(ctx, setStatus, s.client.repository+fmt.Sprintf(format, args...), answer)
}

func (s gitLabStatus) post(ctx context.Context, target pipeline) error {
	content := s.content()
	switch s.State {
	case Failure:
		content["state"] = "failed"
	case Canceled:
		content["state"] = "canceled"
	}
	if target.Ref != "" {
		content["ref"] = target.Ref
	}
	if target.ID != 0 {
		content["pipeline_id"] = target.ID
	}
	path := s.client.repository + "/statuses/" + url.PathEscape(target.SHA)
	err := s.client.write(ctx, setStatus, http.MethodPost, path, content)
	if errors.Is(err, errSameState) {
		return nil
	}
	return err
}
