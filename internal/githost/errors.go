package githost

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"waypoint/api/gitpb"
	"waypoint/errs"
)

// action is what a request is for.
type action string

const (
	readRepository action = "read the repository"
	readPulls      action = "read pull requests"
	readUser       action = "look up the token's user"
	setStatus      action = "set a commit status"
	writeComment   action = "comment on a pull request"
)

const passToken = `pass a token with "waypoint project apply -git-token=@FILE"`

const (
	// defaultPause is the pause after a rate limit without a time. GitHub asks for at least a minute.
	defaultPause = time.Minute
	// maxPause is the longest window of the hosts' rate limits.
	maxPause = time.Hour
)

// errSameState is GitLab's answer to a state that a status has already.
var errSameState = errors.New("the status has this state already")

// pauseError is an error with which the host asks for a pause.
type pauseError struct {
	error
	pause time.Duration
}

func (e pauseError) Unwrap() error { return e.error }

// RetryAfter returns for how long the host wants no further requests after an error, or 0. It is at most an hour.
func RetryAfter(err error) time.Duration {
	found, _ := errors.AsType[pauseError](err)
	return found.pause
}

func (c *Client) fail(kind errs.Kind, a action, format string, args ...any) error {
	return errs.New(kind, "%s at %s: %w", a, c.api.Host, fmt.Errorf(format, args...))
}

func (c *Client) malformed(a action) error {
	return c.fail(errs.Unavailable, a,
		"the answer is not what the API of %s sends: check -git-host and -git-api", c.kind)
}

// refused returns the error for an answer whose status is no success.
func (c *Client) refused(a action, resp *http.Response, body []byte) error {
	code := resp.StatusCode
	pause := requestedPause(resp.Header)
	mentionsLimit := pause > 0 || bytes.Contains(body, []byte("rate limit"))
	// GitHub answers 404 to a user who may only read, and 422 if it lacks the commit.
	hidesDenial := code == http.StatusNotFound && a == setStatus && c.kind == gitpb.GitHub
	switch {
	case code == http.StatusTooManyRequests, code == http.StatusForbidden && mentionsLimit:
		return pauseError{c.fail(errs.Unavailable, a, "the rate limit is used up"), cmp.Or(pause, defaultPause)}
	case code >= 500, code == http.StatusConflict, code == http.StatusRequestTimeout:
		return pauseError{c.fail(errs.Unavailable, a, "status %d", code), pause}
	case code == http.StatusUnauthorized:
		return c.fail(errs.Unauthenticated, a, "the token is missing, wrong or expired: %s", passToken)
	case code == http.StatusForbidden, hidesDenial:
		return c.fail(errs.PermissionDenied, a, "the token needs %s: grant that, or %s", c.permission(a), passToken)
	case code == http.StatusNotFound, code == http.StatusGone:
		return c.fail(errs.NotFound, a, "not found, or the token has no access to the repository")
	case code/100 == 3:
		return c.fail(errs.Invalid, a, "redirects are not followed: if the repository has moved, use its new URL")
	case code == http.StatusBadRequest && bytes.Contains(body, []byte("Cannot transition status")):
		return c.fail(errs.Invalid, a, "%w", errSameState)
	}
	return c.fail(errs.Invalid, a, "the host rejects the request with status %d", code)
}

// requestedPause returns the pause that the headers of an answer ask for, or 0. Times count by the host's own clock.
func requestedPause(h http.Header) time.Duration {
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	bounded := func(d time.Duration) time.Duration { return min(max(d, time.Second), maxPause) }
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return bounded(time.Duration(seconds) * time.Second)
	}
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		return bounded(at.Sub(now))
	}
	for _, prefix := range []string{"X-Ratelimit-", "Ratelimit-"} { // GitHub uses the first, and GitLab the second.
		reset, err := strconv.ParseInt(h.Get(prefix+"Reset"), 10, 64)
		if err == nil && h.Get(prefix+"Remaining") == "0" {
			return bounded(time.Unix(reset, 0).Sub(now))
		}
	}
	return 0
}

// permission names what a token needs for an action, in the host's own words.
func (c *Client) permission(a action) string {
	switch c.kind {
	case gitpb.GitHub:
		return map[action]string{
			readRepository: `the permission "Metadata: read" or the scope "repo"`,
			readPulls:      `the permission "Pull requests: read" or the scope "repo"`,
			readUser:       `to belong to a user, not to an app`,
			setStatus:      `the permission "Commit statuses: write" or the scope "repo:status", and push access`,
			writeComment:   `the permission "Pull requests: write" or the scope "repo"`,
		}[a]
	case gitpb.GitLab:
		if a == setStatus {
			return `the scope "api", and a role that may push or merge to the branch`
		}
		return `the scope "api"`
	}
	return map[action]string{
		readRepository: `the scope "read:repository"`,
		readPulls:      `the scope "read:repository"`,
		readUser:       `the scope "read:user"`,
		setStatus:      `the scope "write:repository", and a user who may push`,
		writeComment:   `the scope "write:issue"`,
	}[a]
}
