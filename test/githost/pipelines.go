package githost

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Pipeline is a pipeline at GitLab.
type Pipeline struct {
	Commit string
	Parent string // of Commit, for a merged results pipeline
	Ref    string // a branch, or "refs/merge-requests/NUMBER/" followed by "head" or "merge"
	Result string // of its own jobs
	NoJobs bool   // It has ended without starting.

	external bool
}

func (p Pipeline) isTriggeredBy(pull PullRequest) bool {
	return strings.HasPrefix(p.Ref, fmt.Sprintf("refs/merge-requests/%d/", pull.Number))
}

// StartPipeline adds a pipeline at GitLab, and returns its ID. It becomes the head pipeline of its merge requests,
// unless it is for a branch and the commit has a merge request pipeline.
func (h *Host) StartPipeline(p Pipeline) (id int) {
	h.locked(func() {
		h.pipelines = append(h.pipelines, p)
		id = len(h.pipelines)
		for number, pull := range h.pulls {
			isOutranked := slices.ContainsFunc(h.pipelines, func(other Pipeline) bool {
				return other.isTriggeredBy(pull) && cmp.Or(other.Parent, other.Commit) == p.Commit
			})
			if p.isTriggeredBy(pull) || (p.Ref == pull.Branch && !isOutranked) {
				h.heads[number] = id
			}
		}
	})
	return id
}

// HeadPipeline returns the ID and the result of the pipeline that decides about a merge request, which must have one.
func (h *Host) HeadPipeline(number uint64) (id int, result string) {
	h.locked(func() {
		id = h.heads[number]
		result = h.resultOf(id)
	})
	return id, result
}

// resultOf combines the jobs of a pipeline with its newest status.
func (h *Host) resultOf(id int) string {
	p := h.pipelines[id-1]
	for _, s := range slices.Backward(h.statuses) {
		switch {
		case s.Pipeline != id:
		case s.State == "pending":
			return "running"
		case p.NoJobs || p.Result == "success":
			return s.State
		default:
			return p.Result
		}
	}
	return p.Result
}

// fileStatus finds or makes the pipeline for a status. As in the versions of GitLab that need the most care, a pipeline
// at the tip of a branch becomes the head pipeline of that branch's merge requests.
func (h *Host) fileStatus(s Status) (id int) {
	for i, p := range h.pipelines {
		if p.Commit == s.Commit && cmp.Or(s.Ref, p.Ref) == p.Ref && cmp.Or(s.Pipeline, i+1) == i+1 {
			id = i + 1
		}
	}
	if id == 0 {
		ref := cmp.Or(s.Ref, "any-branch-with-the-commit")
		h.pipelines = append(h.pipelines, Pipeline{Commit: s.Commit, Ref: ref, NoJobs: true, external: true})
		id = len(h.pipelines)
	}
	for number, pull := range h.pulls {
		if !pull.Fork && pull.Branch == h.pipelines[id-1].Ref && pull.Commit == s.Commit {
			h.heads[number] = id
		}
	}
	return id
}

func (e exchange) describePipeline(id int) object {
	p := e.pipelines[id-1]
	source := "push"
	if p.external {
		source = "external"
	} else if strings.HasPrefix(p.Ref, "refs/merge-requests/") {
		source = "merge_request_event"
	}
	return object{
		"id": id, "project_id": repositoryID, "sha": p.Commit, "ref": p.Ref, "status": e.resultOf(id), "source": source,
	}
}

func (e exchange) getPipeline() {
	id, _ := strconv.Atoi(e.arg)
	answer := e.describePipeline(id)
	if !e.pipelines[id-1].NoJobs {
		answer["started_at"] = "2025-01-02T03:04:05.678Z"
	}
	e.send(http.StatusOK, answer)
}

func (e exchange) listPipelines() { e.sendPipelines(func(Pipeline) bool { return true }) }

func (e exchange) listPipelinesOfPull() {
	if pull, found := e.findPull(); found {
		e.sendPipelines(func(p Pipeline) bool { return p.isTriggeredBy(pull) || (p.Ref == pull.Branch && !pull.Fork) })
	}
}

func (e exchange) sendPipelines(isWanted func(Pipeline) bool) {
	var all []object
	for i, p := range slices.Backward(e.pipelines) {
		if isWanted(p) {
			all = append(all, e.describePipeline(i+1))
		}
	}
	e.sendPage(all)
}

func (e exchange) getCommit() {
	var parents []string
	for _, p := range e.pipelines {
		if p.Commit == e.arg && p.Parent != "" {
			parents = []string{p.Parent}
		}
	}
	e.send(http.StatusOK, object{"id": e.arg, "parent_ids": parents})
}
