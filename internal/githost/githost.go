// Package githost calls the APIs of GitHub, GitLab, Gitea and Forgejo about one repository. It reads pull requests, and
// writes commit statuses and comments. Its errors are fit for users: they have no secrets, and none of a host's text.
//
// It must not know projects or previews. It never waits for a host to recover: callers do, for at least RetryAfter.
package githost

import (
	"cmp"
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"time"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/outbound"
)

// requestTimeout bounds a request and its answer.
const requestTimeout = 30 * time.Second

// Client calls the API for one repository. It is safe for concurrent use.
type Client struct {
	kind          string
	api           *url.URL
	repository    string // its escaped path below api
	authorization string // the value of the header; empty without a token
	http          *http.Client
	cache         *Cache // may be nil
}

// Open returns a client for a repository. The token is the API token among the secrets, or else their password. A
// public repository can be read without either. Errors are of kind Invalid.
func Open(source *gitpb.Source, secrets *gitpb.Credentials) (*Client, error) {
	at, err := locate(source)
	if err != nil {
		return nil, err
	}
	c := &Client{kind: source.HostKind(), api: at.api, repository: at.repository}
	switch {
	case secrets.GetApiToken() != "":
		c.authorization = "Bearer " + secrets.GetApiToken()
	case secrets.GetPassword() == "":
	case !at.sameOrigin:
		return nil, errs.New(errs.Invalid,
			"the password of the repository is not sent to %s, which is another server: %s", at.api.Host, passToken)
	case c.isGitea(): // This form takes a real password as well as a token.
		login := cmp.Or(source.GetUsername(), "waypoint") + ":" + secrets.GetPassword()
		c.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(login))
	default:
		c.authorization = "Bearer " + secrets.GetPassword()
	}
	// Polling reaches the repository's own server in any network. Other servers are like targets of notifications.
	reach := outbound.Private
	if source.GetHost().GetRestricted() && !at.sameServer {
		reach = outbound.Public
	}
	c.http = outbound.Client(reach.Transport(nil), requestTimeout)
	return c, nil
}

// Close closes the client's idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// isGitea reports whether the host has the API of Gitea, as Forgejo does.
func (c *Client) isGitea() bool { return c.kind == gitpb.Gitea || c.kind == gitpb.Forgejo }

// DefaultBranch returns the name of the repository's default branch, which is empty if there are no branches.
func (c *Client) DefaultBranch(ctx context.Context) (string, error) {
	var repository struct {
		ID            int64  `json:"id"`
		DefaultBranch string `json:"default_branch"`
	}
	if err := c.get(ctx, readRepository, c.repository, &repository); err != nil {
		return "", err
	}
	if repository.ID == 0 {
		return "", c.malformed(readRepository)
	}
	return repository.DefaultBranch, nil
}
