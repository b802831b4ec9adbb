package remote

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"

	"waypoint/errs"
)

const contentType = "application/x-git-upload-pack-" // and "request", "result" or "advertisement"

func (c Client) listHTTP(ctx context.Context, u *URL, credentials Credentials, prefixes []string) (Refs, error) {
	r := &httpRepository{transport: c.HTTP, base: strings.TrimSuffix(u.String(), "/"), credentials: credentials}
	if r.transport == nil {
		r.transport = http.DefaultTransport
	}
	refs, err := r.list(ctx, prefixes)
	if errs.Is(err, errs.NotFound) && !strings.HasSuffix(r.base, ".git") {
		r.base += ".git" // some servers only redirect the first request of the git program
		return r.list(ctx, prefixes)
	}
	return refs, err
}

// httpRepository is one repository on a server that speaks HTTP.
type httpRepository struct {
	transport   http.RoundTripper
	base        string
	credentials Credentials
	status      int // the HTTP status of the last answer; 0 before the first answer
}

// list sends the command without first asking what the server can do, and most servers understand it. Servers
// without protocol version 2 and repositories with SHA-256 fail, each in its own way. Then list asks for the
// advertisement first, as the git program does.
func (r *httpRepository) list(ctx context.Context, prefixes []string) (Refs, error) {
	refs, err := r.command(ctx, "", prefixes)
	succeeded := err == nil && len(refs) > 0
	unavailable := r.status == 0 || r.status == http.StatusTooManyRequests
	refused := errs.Is(err, errs.Unauthenticated) || errs.Is(err, errs.NotFound)
	if succeeded || unavailable || refused {
		return refs, err
	}
	var first advertisement
	err = r.send(ctx, "/info/refs?service=git-upload-pack", "", func(p packets) (err error) {
		first, err = p.readAdvertisement()
		return err
	})
	if err != nil || first.refs != nil {
		return first.refs, err
	}
	return r.command(ctx, first.format, prefixes)
}

func (r *httpRepository) command(ctx context.Context, format string, prefixes []string) (Refs, error) {
	found := Refs{}
	read := func(p packets) error { return p.readRefs(found) }
	return found, r.send(ctx, "/git-upload-pack", request(format, prefixes), read)
}

// send posts a command, or gets the advertisement if the command is empty, and passes the answer to read.
func (r *httpRepository) send(ctx context.Context, path, command string, read func(packets) error) error {
	method, want := http.MethodGet, contentType+"advertisement"
	if command != "" {
		method, want = http.MethodPost, contentType+"result"
	}
	r.status = 0
	req, err := http.NewRequestWithContext(ctx, method, r.base+path, strings.NewReader(command))
	if err != nil {
		return errs.New(errs.Invalid, "ask the Git server: %w", err)
	}
	if command != "" {
		req.Header.Set("Content-Type", contentType+"request")
		req.Header.Set("Accept", want)
	}
	req.Header.Set("Git-Protocol", "version=2")
	req.Header.Set("User-Agent", "git/waypoint") // some servers show other user agents a web page
	if r.credentials.Password != "" {
		req.SetBasicAuth(r.credentials.Username, r.credentials.Password)
	}
	answer, err := r.transport.RoundTrip(req) // follows no redirects, which might get the password
	if err != nil {
		return errs.New(errs.Unavailable, "ask %s: %w", req.URL.Host, err)
	}
	defer answer.Body.Close()
	r.status = answer.StatusCode
	if err := statusError(req.URL.Host, r.status); err != nil {
		return err
	}
	if !strings.HasPrefix(answer.Header.Get("Content-Type"), want) {
		return errNotGit
	}
	return read(packets{bufio.NewReader(io.LimitReader(answer.Body, maxAnswer))})
}

func statusError(host string, status int) error {
	switch {
	case status == http.StatusOK:
		return nil
	case status == http.StatusUnauthorized, status == http.StatusForbidden,
		status == http.StatusNonAuthoritativeInfo: // Azure DevOps's page to sign in
		return errs.New(errs.Unauthenticated,
			"%s does not accept the username and password for the repository, or needs them",
			host)
	case status/100 == 3:
		return errs.New(errs.NotFound, "the repository has moved: use its new URL")
	case status == http.StatusNotFound:
		return errs.New(errs.NotFound, "%s has no such repository, or it is private and needs a username and password",
			host)
	case status >= 500 || status == http.StatusTooManyRequests:
		return errs.New(errs.Unavailable, "%s answers with status %d", host, status)
	}
	return errNotGit
}
