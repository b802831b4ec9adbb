// Package githost has stand-ins for the APIs of GitHub, GitLab, Gitea and Forgejo, on loopback. They follow the hosts'
// documents in their paths, pages, rate limits and errors. A stand-in has one repository, which answers to any name.
// It must not know the client that it tests.
package githost

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"waypoint/api/gitpb"
)

// The tokens that a stand-in knows. Both belong to the same user.
const (
	Token         = "stand-in-token-that-writes"
	ReadOnlyToken = "stand-in-token-that-reads"
)

// Kinds lists the kinds of hosts.
func Kinds() []string { return []string{gitpb.GitHub, gitpb.GitLab, gitpb.Gitea, gitpb.Forgejo} }

// PullRequest is a pull request of the repository.
type PullRequest struct {
	Number         uint64
	Title, Author  string
	Branch, Commit string
	Base           string   // The default is "main", which is the default branch.
	Files          []string // that it changes
	Closed         bool
	Fork           bool
	ForkDeleted    bool
	AGit           bool // only at Gitea and Forgejo
	BranchDeleted  bool // GitHub and GitLab then close the pull request.
	Labels         []string
	UpdatedAt      time.Time
	ByBot          bool // It replaces Author by a bot of the host.
}

// Status is a commit status that the host has accepted.
type Status struct {
	Commit      string `json:"-"`
	Context     string `json:"context"`
	State       string `json:"state"`
	Description string `json:"description"`
	URL         string `json:"target_url"`
	Pipeline    int    `json:"pipeline_id"` // only at GitLab
	Ref         string `json:"ref"`         // only at GitLab
}

// Comment is a comment on a pull request.
type Comment struct {
	ID         int
	Number     uint64 // of the pull request
	Body       string
	ByStranger bool
}

// Host is a stand-in.
type Host struct {
	kind string
	url  string

	mu           sync.Mutex
	pulls        map[uint64]PullRequest
	statuses     []Status
	comments     []Comment
	lastComment  int
	pipelines    []Pipeline     // Their IDs count from 1.
	heads        map[uint64]int // the ID of each merge request's head pipeline
	counted      int            // answers that count toward the rate limit
	pageSize     int
	down         bool
	limit        time.Duration
	limitedUntil time.Time
	intercept    func(*http.Request) int
}

// New starts a stand-in of one of the Kinds, which runs until the test ends.
func New(t testing.TB, kind string) *Host {
	h := &Host{kind: kind, pulls: map[uint64]PullRequest{}, heads: map[uint64]int{}, pageSize: 100}
	if h.isGitea() {
		h.pageSize = 50
	}
	server := httptest.NewServer(http.HandlerFunc(h.serve))
	t.Cleanup(server.Close)
	h.url = server.URL
	return h
}

func (h *Host) isGitea() bool { return h.kind == gitpb.Gitea || h.kind == gitpb.Forgejo }

func (h *Host) apiPath() string {
	return cmp.Or(map[string]string{gitpb.GitHub: "/api/v3", gitpb.GitLab: "/api/v4"}[h.kind], "/api/v1")
}

// API returns the URL of the API.
func (h *Host) API() string { return h.url + h.apiPath() }

// Source returns the settings of a project whose repository is on the host. Git cannot read that repository.
func (h *Host) Source() *gitpb.Source {
	return &gitpb.Source{
		Url:         h.url + "/acme/shop.git",
		Host:        &gitpb.Host{Kind: h.kind},
		Credentials: &gitpb.Credentials{Password: Token},
	}
}

func (h *Host) locked(fn func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fn()
}

// Put adds or replaces a pull request.
func (h *Host) Put(p PullRequest) {
	p.Base = cmp.Or(p.Base, "main")
	p.Branch = cmp.Or(p.Branch, "change")
	p.Closed = p.Closed || p.BranchDeleted && !h.isGitea()
	h.locked(func() { h.pulls[p.Number] = p })
}

// Close closes a pull request.
func (h *Host) Close(number uint64) {
	h.locked(func() {
		p := h.pulls[number]
		p.Closed = true
		h.pulls[number] = p
	})
}

// SetDown lets a proxy answer all requests with status 502, or ends that.
func (h *Host) SetDown(down bool) { h.locked(func() { h.down = down }) }

// SetRateLimit uses up the rate limit for a time. That time counts from the next request, because the caller's clock
// may be simulated.
func (h *Host) SetRateLimit(d time.Duration) {
	h.locked(func() {
		h.limit = d
		h.limitedUntil = time.Time{}
	})
}

// SetPageSize sets the most items of a page.
func (h *Host) SetPageSize(n int) { h.locked(func() { h.pageSize = n }) }

// Intercept calls fn, which may change the host, before each request. A status other than 0 replaces the answer.
func (h *Host) Intercept(fn func(*http.Request) (status int)) { h.locked(func() { h.intercept = fn }) }

// Counted returns how many answers have counted toward the rate limit.
func (h *Host) Counted() (n int) {
	h.locked(func() { n = h.counted })
	return n
}

// Statuses returns all statuses that a commit has had, oldest first. An empty commit stands for all commits.
func (h *Host) Statuses(commit string) (all []Status) {
	h.locked(func() { all = slices.Clone(h.statuses) })
	return slices.DeleteFunc(all, func(s Status) bool { return commit != "" && s.Commit != commit })
}

// Comments returns the comments on a pull request, oldest first.
func (h *Host) Comments(number uint64) (all []Comment) {
	h.locked(func() { all = slices.Clone(h.comments) })
	return slices.DeleteFunc(all, func(c Comment) bool { return c.Number != number })
}

// AddComment adds the comment of a stranger.
func (h *Host) AddComment(number uint64, body string) {
	h.locked(func() { h.addComment(Comment{Number: number, Body: body, ByStranger: true}) })
}

func (h *Host) addComment(c Comment) Comment {
	h.lastComment++
	c.ID = h.lastComment
	h.comments = append(h.comments, c)
	return c
}

// DeleteComment deletes a comment.
func (h *Host) DeleteComment(id int) {
	h.locked(func() { h.comments = slices.DeleteFunc(h.comments, func(c Comment) bool { return c.ID == id }) })
}
