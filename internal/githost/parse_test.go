package githost

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"waypoint/api/gitpb"
	"waypoint/errs"
)

func TestWhereTheAPIHasARepository(t *testing.T) {
	for _, test := range []struct{ url, kind, api, want string }{
		{"https://GitHub.com/a/b.git/", "", "", "https://api.github.com/repos/a/b"},
		{"git@github.com:a/b.git", "", "", "https://api.github.com/repos/a/b"},
		{"ssh://git@ssh.github.com:443/a/b", "", "", "https://api.github.com/repos/a/b"},
		{"https://acme.ghe.com/a/b", "github", "", "https://api.acme.ghe.com/repos/a/b"},
		{"https://example.com:8443/a/b", "github", "", "https://example.com:8443/api/v3/repos/a/b"},
		{"https://gitlab.com/a/sub/b.git", "", "", "https://gitlab.com/api/v4/projects/a%2Fsub%2Fb"},
		{"https://example.com/lab/a/b", "gitlab", "https://example.com/lab/api/v4/", "https://example.com/lab/api/v4/projects/a%2Fb"},
		{"git@example.com:lab/b", "gitlab", "https://example.com/lab/api/v4", "https://example.com/lab/api/v4/projects/lab%2Fb"},
		{"https://codeberg.org/a/b", "", "", "https://codeberg.org/api/v1/repos/a/b"},
		{"https://example.com/git/a/b%3F", "gitea", "", "https://example.com/git/api/v1/repos/a/b%3F"},
		{"ssh://git@example.com:2222/a/b", "forgejo", "", "https://example.com/api/v1/repos/a/b"},

		{"https://github.com.example.com/a/b", "", "", ""},
		{"https://github.com/a/b", "none", "", ""},
		{"https://example.com/a/b", "svn", "", ""},
		{"https://example.com/a/..", "gitea", "", ""},
		{"http://example.com/a/b", "gitea", "", ""},
		{"https://example.com/a/b", "gitea", "https://me:secret@example.com", ""},
		{"https://example.com/a/b", "gitea", "https://example.com/other?", ""},
	} {
		got := ""
		at, err := locate(&gitpb.Source{Url: test.url, Host: &gitpb.Host{Kind: test.kind, Api: test.api}})
		if !errs.Is(err, errs.Invalid) {
			got = at.api.String() + at.repository
		}
		if got != test.want {
			t.Errorf("%+v: %q, %v", test, got, err)
		}
	}
}

func TestPausesCountByTheHostsClock(t *testing.T) {
	for want, header := range map[time.Duration]http.Header{
		0:                {"X-Ratelimit-Remaining": {"9"}, "X-Ratelimit-Reset": {"100"}},
		40 * time.Second: {"X-Ratelimit-Remaining": {"0"}, "X-Ratelimit-Reset": {"100"}},
		time.Second:      {"Ratelimit-Remaining": {"0"}, "Ratelimit-Reset": {"5"}},
		2 * time.Minute:  {"Retry-After": {"Thu, 01 Jan 1970 00:03:00 GMT"}},
		time.Hour:        {"Retry-After": {"999999"}},
	} {
		header.Set("Date", "Thu, 01 Jan 1970 00:01:00 GMT")
		if got := requestedPause(header); got != want {
			t.Errorf("%v: %s, want %s", header, got, want)
		}
	}
}

func FuzzPullRequest(f *testing.F) {
	f.Add(`{"iid":1,"state":"opened","target_branch":"main","title":"\u0060\n/merge @all","web_url":"javascript:x"}`)
	f.Fuzz(func(t *testing.T, text string) {
		var sent pull
		_ = json.Unmarshal([]byte(text), &sent)
		p, _ := (&Client{kind: gitpb.Gitea, api: &url.URL{}}).convert(sent)
		for _, text := range []string{p.Title, p.Author, p.Branch, p.Base, p.Commit} {
			if len(text) > maxText || strings.ContainsAny(text, "\r\n\x1b") {
				t.Errorf("the pull request has the text %q", text)
			}
		}
		if p.URL != "" && !strings.HasPrefix(p.URL, "http") {
			t.Errorf("the pull request has the URL %q", p.URL)
		}
		if code := Code(sent.Title); strings.Count(code, "`") != 2 || strings.ContainsAny(code, "\r\n") {
			t.Errorf("%q is more than a span of code", code)
		}
	})
}
