package githost

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"waypoint/api/gitpb"
)

// The IDs of users and repositories.
const (
	tokenUser = iota + 1
	stranger
	repositoryID
	forkID
)

func (e exchange) getRepository() {
	e.send(http.StatusOK, object{"id": repositoryID, "default_branch": "main"})
}

// findPull returns the pull request that the path names. If there is none, it sends the answer.
func (e exchange) findPull() (PullRequest, bool) {
	number, _ := strconv.ParseUint(e.arg, 10, 64)
	p, found := e.pulls[number]
	if !found {
		e.refuse(http.StatusNotFound, "Not Found")
	}
	return p, found
}

func (e exchange) getPull() {
	if p, found := e.findPull(); found {
		answer := e.describePull(p)
		if id := e.heads[p.Number]; id != 0 {
			answer["head_pipeline"] = e.describePipeline(id)
		}
		e.send(http.StatusOK, answer)
	}
}

func (e exchange) listPulls() {
	query := e.r.URL.Query()
	var all []object
	for _, number := range slices.Sorted(maps.Keys(e.pulls)) {
		if p := e.describePull(e.pulls[number]); p["state"] == query.Get("state") {
			all = append(all, p)
		}
	}
	if order := cmp.Or(query.Get("direction"), query.Get("sort")); order != "asc" && order != "oldest" {
		slices.Reverse(all)
	}
	e.sendPage(all)
}

func (e exchange) describePull(p PullRequest) object {
	var fromID, from any
	if !p.ForkDeleted {
		fromID = repositoryID
		if p.Fork {
			fromID = forkID
		}
		from = object{"id": fromID}
	}
	state := "open"
	switch {
	case p.Closed:
		state = "closed"
	case e.kind == gitpb.GitLab:
		state = "opened"
	}
	page := fmt.Sprintf("http://%s/acme/shop/pulls/%d", e.r.Host, p.Number)
	if e.kind == gitpb.GitLab {
		return object{
			"id": p.Number + 1000, "iid": p.Number, "title": p.Title, "state": state, "web_url": page,
			"author": e.describeAuthor(p), "sha": p.Commit, "labels": p.Labels, "updated_at": p.UpdatedAt,
			"source_branch": p.Branch, "source_project_id": fromID,
			"target_branch": p.Base, "target_project_id": repositoryID,
		}
	}
	var labels []object
	for _, name := range p.Labels {
		labels = append(labels, object{"name": name})
	}
	head := object{"label": "acme:" + p.Branch, "ref": p.Branch, "sha": p.Commit, "repo": from}
	if e.isGitea() {
		head["label"] = p.Branch
		if p.AGit {
			head["label"] = ""
		}
		if p.AGit || p.BranchDeleted || p.ForkDeleted {
			head["ref"] = fmt.Sprintf("refs/pull/%d/head", p.Number)
		}
	}
	return object{
		"id": p.Number + 1000, "number": p.Number, "title": p.Title, "state": state, "html_url": page,
		"user": e.describeAuthor(p), "head": head, "labels": labels, "updated_at": p.UpdatedAt,
		"base": object{"ref": p.Base, "repo": object{"id": repositoryID}},
	}
}

func (e exchange) describeAuthor(p PullRequest) object {
	switch {
	case e.kind == gitpb.GitLab && p.ByBot:
		return object{"username": "project_3_bot_4ffca233"}
	case e.kind == gitpb.GitLab:
		return object{"username": p.Author}
	case e.kind == gitpb.GitHub && p.ByBot:
		return object{"login": "Updater", "type": "Bot"}
	case p.ByBot:
		return object{"login": e.kind + "-actions"}
	}
	return object{"login": p.Author}
}

func (e exchange) listFiles() {
	p, found := e.findPull()
	if !found {
		return
	}
	var all []object
	for _, name := range p.Files {
		if e.kind == gitpb.GitLab {
			all = append(all, object{"old_path": name, "new_path": name})
		} else {
			all = append(all, object{"filename": name})
		}
	}
	e.sendPage(all)
}

func (e exchange) describeComment(c Comment) object {
	author := object{"id": tokenUser}
	if c.ByStranger {
		author["id"] = stranger
	}
	if e.kind == gitpb.GitLab {
		return object{"id": c.ID, "body": c.Body, "author": author}
	}
	return object{"id": c.ID, "body": c.Body, "user": author}
}

func (e exchange) listComments() {
	p, found := e.findPull()
	if !found {
		return
	}
	all := []object{}
	for _, c := range e.comments {
		if c.Number == p.Number {
			all = append(all, e.describeComment(c))
		}
	}
	if e.kind == gitpb.GitLab && e.r.URL.Query().Get("sort") != "asc" {
		slices.Reverse(all)
	}
	if e.isGitea() { // This list has no pages there.
		e.send(http.StatusOK, all)
		return
	}
	e.sendPage(all)
}

func (e exchange) commentBody() string {
	var content struct{ Body string }
	_ = json.NewDecoder(e.r.Body).Decode(&content)
	return content.Body
}

func (e exchange) createComment() {
	if p, found := e.findPull(); found {
		e.send(http.StatusCreated, e.describeComment(e.addComment(Comment{Number: p.Number, Body: e.commentBody()})))
	}
}

// editComment also edits the comments of strangers, as the token of a maintainer may.
func (e exchange) editComment() {
	at := slices.IndexFunc(e.comments, func(c Comment) bool { return strconv.Itoa(c.ID) == e.arg })
	if at < 0 {
		e.refuse(http.StatusNotFound, "Not Found")
		return
	}
	e.comments[at].Body = e.commentBody()
	e.send(http.StatusOK, e.describeComment(e.comments[at]))
}

// statesByPipeline returns the newest states that the commit in the path has for a context.
func (e exchange) statesByPipeline(context string) map[int]string {
	states := map[int]string{}
	for _, s := range e.statuses {
		if s.Commit == e.arg && s.Context == context {
			states[s.Pipeline] = s.State
		}
	}
	return states
}

func (e exchange) listStatuses() {
	var all []object
	for pipeline, state := range e.statesByPipeline(e.r.URL.Query().Get("name")) {
		all = append(all, object{"status": state, "ref": e.pipelines[pipeline-1].Ref, "pipeline_id": pipeline})
	}
	e.sendPage(all)
}

func (e exchange) createStatus() {
	s := Status{Commit: e.arg}
	err := json.NewDecoder(e.r.Body).Decode(&s)
	states, invalid := []string{"pending", "success", "failure", "error"}, http.StatusUnprocessableEntity
	if e.kind == gitpb.GitLab {
		states, invalid = []string{"pending", "running", "success", "failed", "canceled"}, http.StatusBadRequest
		s.Pipeline = e.fileStatus(s)
	}
	switch {
	case err != nil, !slices.Contains(states, s.State), e.kind == gitpb.GitHub && len(s.Description) > 140:
		e.refuse(invalid, "Validation Failed")
	case e.kind == gitpb.GitLab && s.State == "pending" && e.statesByPipeline(s.Context)[s.Pipeline] == "pending":
		e.refuse(invalid, "Cannot transition status via :enqueue from :pending")
	default:
		e.statuses = append(e.statuses, s)
		e.send(http.StatusCreated, object{"id": len(e.statuses)})
	}
}
