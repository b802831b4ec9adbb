package githost

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"waypoint/api/gitpb"
	"waypoint/internal/shorten"
)

// Comment is a comment on a pull request.
type Comment struct {
	ID   int64
	Body string // Markdown
}

// note is a comment as the hosts describe one.
type note struct {
	ID     int64  `json:"id"`
	Body   string `json:"body"`
	User   user   `json:"user"`
	Author user   `json:"author"` // GitLab's word for User
}

func (c *Client) commentsPath(number uint64) string {
	if c.kind == gitpb.GitLab {
		return fmt.Sprintf("%s/%d/notes", c.pullsPath(), number)
	}
	return fmt.Sprintf("%s/issues/%d/comments", c.repository, number)
}

// FindComment returns the oldest comment on a pull request that begins with a marker and is by the token's own user,
// or nil. Anybody can write the marker, and the token may well have the right to edit their comments.
func (c *Client) FindComment(ctx context.Context, number uint64, marker string) (*Comment, error) {
	var self user
	if err := c.get(ctx, readUser, "/user", &self); err != nil {
		return nil, err
	}
	if self.ID == 0 {
		return nil, c.malformed(readUser)
	}
	list := listing[note]{
		action: writeComment,
		path:   c.commentsPath(number),
		key:    func(n note) string { return fmt.Sprint(n.ID) },
	}
	if c.kind == gitpb.GitLab {
		list.query = url.Values{"order_by": {"created_at"}, "sort": {"asc"}}
	}
	notes, err := list.all(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, n := range notes {
		if cmp.Or(n.User.ID, n.Author.ID) == self.ID && strings.HasPrefix(n.Body, marker) {
			return &Comment{ID: n.ID, Body: n.Body}, nil
		}
	}
	return nil, nil
}

// CreateComment adds a comment to a pull request. After an error, the comment may exist.
func (c *Client) CreateComment(ctx context.Context, number uint64, body string) error {
	return c.write(ctx, writeComment, http.MethodPost, c.commentsPath(number), map[string]any{"body": body})
}

// EditComment replaces the text of a comment on a pull request.
func (c *Client) EditComment(ctx context.Context, number uint64, id int64, body string) error {
	content := map[string]any{"body": body}
	if c.kind == gitpb.GitLab {
		return c.write(ctx, writeComment, http.MethodPut, fmt.Sprintf("%s/%d", c.commentsPath(number), id), content)
	}
	return c.write(ctx, writeComment, http.MethodPatch, fmt.Sprintf("%s/issues/comments/%d", c.repository, id), content)
}

// Code returns Markdown that shows a text as code within a line, where hosts see no markup, mentions or commands.
// Backticks become apostrophes, because the hosts' searches for mentions and commands disagree on longer fences.
func Code(text string) string {
	return "`" + cmp.Or(strings.ReplaceAll(shorten.Line(text, maxText), "`", "'"), " ") + "`"
}
