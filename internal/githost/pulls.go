package githost

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/git/remote"
	"waypoint/internal/shorten"
)

const (
	maxText = 256  // bytes of a title or a name
	maxURL  = 2048 // bytes
	// maxFiles is the number of changed files from which hosts may cut the list off. It is GitLab's default.
	maxFiles = 1000
)

// PullRequest is a pull request, or a merge request of GitLab. Each of its texts is one line of at most 256 bytes.
type PullRequest struct {
	Number uint64
	Title  string
	Author string
	URL    string // of its page; empty unless the host names one with HTTP or HTTPS
	Branch string // that has the changes
	Commit string // the full hash of its head; empty while the host has none
	Base   string // the branch into which it is to be merged
	Open   bool
	// Fork is set unless the changes are known to come from a branch of the repository itself.
	Fork bool
	// BranchDeleted is set by Gitea and Forgejo. The other hosts close a pull request whose branch is deleted.
	BranchDeleted bool
	// Bot is set if its author is a program.
	Bot    bool
	Labels Labels
	// UpdatedAt is the time of its last push, comment or other change. It is zero if the host names none.
	UpdatedAt time.Time
}

// Labels are the names of a pull request's labels, one on each line.
type Labels string

// Has reports whether one of the labels has a name, in upper or lower case.
func (l Labels) Has(name string) bool {
	matches := func(label string) bool { return strings.EqualFold(label, name) }
	return slices.ContainsFunc(strings.Split(string(l), "\n"), matches)
}

// label is the name of a label.
type label string

// UnmarshalJSON takes a string, as GitLab sends, or an object with a name, as the other hosts do.
func (l *label) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*string)(l)) == nil {
		return nil
	}
	var object struct{ Name string }
	err := json.Unmarshal(text, &object)
	*l = label(object.Name)
	return err
}

// user is a user as the hosts describe one.
type user struct {
	ID       int64  `json:"id"`
	Login    string `json:"login"`
	Username string `json:"username"` // GitLab's word for Login
	Type     string `json:"type"`     // only at GitHub
}

// botName matches the names that hosts give to apps, access tokens, service accounts and their own CI, and the names
// that people usually give to the accounts of bots. Only GitHub marks bots in a list of pull requests.
var botName = regexp.MustCompile(`(?i)\[bot\]$|^(project|group)_\d+_bot|^service_account_|^(gitea|forgejo)-actions$|` +
	`[-_.]bot$|^(renovate|renovatebot|dependabot)$`)

func (u user) isBot() bool {
	return u.Type == "Bot" || botName.MatchString(cmp.Or(u.Login, u.Username))
}

// branch is one side of a pull request, except at GitLab.
type branch struct {
	Label string `json:"label"`
	Ref   string `json:"ref"`
	SHA   string `json:"sha"`
	Repo  struct {
		ID int64 `json:"id"`
	} `json:"repo"` // null if it was deleted
}

// pull is a pull request as the hosts describe one.
type pull struct {
	Title     string    `json:"title"`
	State     string    `json:"state"`
	Labels    []label   `json:"labels"`
	UpdatedAt time.Time `json:"updated_at"`

	Number  uint64 `json:"number"`
	User    user   `json:"user"`
	HTMLURL string `json:"html_url"`
	Head    branch `json:"head"`
	Base    branch `json:"base"`

	// GitLab has these instead.
	IID           uint64 `json:"iid"`
	Author        user   `json:"author"`
	WebURL        string `json:"web_url"`
	SHA           string `json:"sha"`
	SourceBranch  string `json:"source_branch"`
	TargetBranch  string `json:"target_branch"`
	SourceProject int64  `json:"source_project_id"`
	TargetProject int64  `json:"target_project_id"`
}

func (c *Client) pullsPath() string {
	if c.kind == gitpb.GitLab {
		return c.repository + "/merge_requests"
	}
	return c.repository + "/pulls"
}

// PullRequests returns all open pull requests, sorted by number, or an error. It never returns a part of the list.
func (c *Client) PullRequests(ctx context.Context) ([]PullRequest, error) {
	// The oldest come first, so that a new pull request moves no other one to another page.
	query := url.Values{"state": {"open"}, "sort": {"oldest"}}
	switch c.kind {
	case gitpb.GitHub:
		query = url.Values{"state": {"open"}, "sort": {"created"}, "direction": {"asc"}}
	case gitpb.GitLab:
		query = url.Values{"state": {"opened"}, "order_by": {"created_at"}, "sort": {"asc"}}
	}
	key := func(p pull) string { return fmt.Sprint(p.Number, p.IID) }
	list := listing[pull]{action: readPulls, path: c.pullsPath(), query: query, key: key, counted: true}
	pulls, err := list.all(ctx, c)
	if err != nil {
		return nil, err
	}
	var open []PullRequest
	for _, p := range pulls {
		converted, err := c.convert(p)
		if err != nil {
			return nil, err
		}
		if converted.Open {
			open = append(open, converted)
		}
	}
	slices.SortFunc(open, func(a, b PullRequest) int { return cmp.Compare(a.Number, b.Number) })
	return open, nil
}

// PullRequest returns one pull request, open or not. The error is of kind NotFound if there is none, but also if the
// token has lost its access to the repository.
func (c *Client) PullRequest(ctx context.Context, number uint64) (PullRequest, error) {
	var p pull
	if err := c.get(ctx, readPulls, fmt.Sprintf("%s/%d", c.pullsPath(), number), &p); err != nil {
		return PullRequest{}, err
	}
	return c.convert(p)
}

func (c *Client) convert(p pull) (PullRequest, error) {
	from := cmp.Or(p.Head.Repo.ID, p.SourceProject)
	out := PullRequest{
		Number:    cmp.Or(p.Number, p.IID),
		Title:     shorten.Line(p.Title, maxText),
		Author:    shorten.Line(cmp.Or(p.User.Login, p.Author.Username), maxText),
		Branch:    shorten.Line(cmp.Or(p.Head.Ref, p.SourceBranch), maxText),
		Base:      shorten.Line(cmp.Or(p.Base.Ref, p.TargetBranch), maxText),
		Open:      p.State != "closed" && p.State != "merged", // GitLab says "locked" during a merge, which may fail.
		Fork:      from <= 0 || from != cmp.Or(p.Base.Repo.ID, p.TargetProject),
		Bot:       p.User.isBot() || p.Author.isBot(),
		UpdatedAt: p.UpdatedAt,
	}
	for _, name := range p.Labels {
		out.Labels += Labels(shorten.Line(string(name), maxText) + "\n")
	}
	if out.Number == 0 || p.State == "" || out.Base == "" { // Gitea lists null for one that it cannot load.
		return PullRequest{}, c.malformed(readPulls)
	}
	if commit := cmp.Or(p.Head.SHA, p.SHA); remote.CheckCommit(commit) == nil {
		out.Commit = commit
	}
	page, err := ParseBaseURL("the pull request", cmp.Or(p.HTMLURL, p.WebURL))
	if err == nil && len(page.String()) <= maxURL {
		out.URL = page.String()
	}
	if c.isGitea() {
		// With the AGit flow, anybody who may read the repository pushes a pull request into it, without a branch.
		isAGit := p.Head.Label == ""
		out.Fork = out.Fork || isAGit
		out.BranchDeleted = !out.Fork && strings.HasPrefix(p.Head.Ref, "refs/pull/")
		if out.BranchDeleted {
			out.Branch = shorten.Line(p.Head.Label, maxText)
		}
	}
	return out, nil
}

// changedFile is a file of a pull request. It has two names if it was moved.
type changedFile struct {
	Name         string `json:"filename"`
	PreviousName string `json:"previous_filename"`
	// GitLab has these instead.
	NewPath string `json:"new_path"`
	OldPath string `json:"old_path"`
}

// ChangesPath reports whether a pull request may change a file in any of the folders, which are given without a slash at either
// end. The result is also true if the host does not list all changes.
func (c *Client) ChangesPath(ctx context.Context, number uint64, folders ...string) (bool, error) {
	if slices.Contains(folders, "") {
		return true, nil
	}
	name := "files"
	if c.kind == gitpb.GitLab {
		name = "diffs"
	}
	list := listing[changedFile]{action: readPulls, path: fmt.Sprintf("%s/%d/%s", c.pullsPath(), number, name)}
	files, _, total, err := list.pass(ctx, c)
	if errs.Is(err, errs.Exhausted) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	inFolder := func(name string) bool {
		return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(name+"/", folder+"/") })
	}
	touches := func(f changedFile) bool {
		return slices.ContainsFunc([]string{f.Name, f.PreviousName, f.NewPath, f.OldPath}, inFolder)
	}
	// GitLab lists no files until it has compared the branches.
	incomplete := len(files) == 0 || len(files) >= maxFiles || len(files) < total
	return incomplete || slices.ContainsFunc(files, touches), nil
}
