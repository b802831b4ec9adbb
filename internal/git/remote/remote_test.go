package remote_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/internal/git/gittest"
	"waypoint/internal/git/remote"
	"waypoint/test/must"
)

func mustParse(t *testing.T, text string) *remote.URL {
	t.Helper()
	u, err := remote.ParseURL(text)
	must.NoError(t, err)
	return u
}

func TestRefsAreListed(t *testing.T) {
	for _, format := range []string{"sha1", "sha256"} {
		t.Run(format, func(t *testing.T) { testRefsAreListed(t, format) })
	}
}

func testRefsAreListed(t *testing.T, format string) {
	repo := gittest.New(t, "--object-format="+format)
	first := repo.Commit(map[string]string{"a": "1"})
	repo.Git("tag", "-a", "v1", "-m", "first")
	repo.Git("branch", "v1") // branches win
	second := repo.Commit(map[string]string{"a": "2"})
	repo.Git("tag", "-a", "v2", "-m", "second")
	requests := 0
	url := repo.HTTP("user", "secret", func(*http.Request) { requests++ })
	key := gittest.Key(t)
	sshURL, hostKey := repo.SSH(key, true)
	oldURL, oldKey := repo.SSH(key, false)
	for name, c := range map[string]struct {
		url         string
		credentials remote.Credentials
	}{
		"http":                      {url, remote.Credentials{Username: "user", Password: "secret"}},
		"http without .git":         {strings.TrimSuffix(url, ".git"), remote.Credentials{Username: "user", Password: "secret"}},
		"http with version 0":       {repo.HTTP("", "", gittest.WithoutV2), remote.Credentials{}},
		"stand-in for Azure DevOps": {repo.Azure("token"), remote.Credentials{Password: "token"}},
		"ssh":                       {sshURL, remote.Credentials{Key: key, HostKeys: []string{hostKey}}},
		"ssh with version 0":        {oldURL, remote.Credentials{Key: key, HostKeys: []string{hostKey, oldKey}}},
	} {
		t.Run(name, func(t *testing.T) {
			requests = 0
			refs, err := remote.Client{}.List(t.Context(), mustParse(t, c.url), c.credentials, []string{"", "main", "v1", "v2", "missing"})
			must.NoError(t, err)
			for ref, want := range map[string]string{
				"": second, "HEAD": second, "main": second, "refs/heads/main": second, "v1": first, "refs/tags/v1": first, "v2": second, "missing": "",
			} {
				if got := refs.Find(ref); got != want {
					t.Errorf("%q is at %q, want %q", ref, got, want)
				}
			}
			if name == "http" && format == "sha1" && requests != 1 {
				t.Errorf("%d requests", requests)
			}
		})
	}
}

func TestFailuresOfServers(t *testing.T) {
	repo := gittest.New(t)
	repo.Commit(nil)
	key, other := gittest.Key(t), gittest.Key(t)
	sshURL, hostKey := repo.SSH(key, true)
	_, otherHostKey := repo.SSH(key, true)
	answer := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/x-git-upload-pack-"+map[string]string{"GET": "advertisement", "POST": "result"}[r.Method])
			w.Header().Set("Location", "http://127.0.0.1:1/stolen")
			w.WriteHeader(status)
			_, _ = w.Write([]byte(body))
		}))
		t.Cleanup(server.Close)
		return server.URL + "/x"
	}
	hash := strings.Repeat("a", 40)
	for name, c := range map[string]struct {
		url         string
		credentials remote.Credentials
		kind        errs.Kind
	}{
		"no password":          {repo.HTTP("user", "secret", nil), remote.Credentials{}, errs.Unauthenticated},
		"wrong password":       {repo.HTTP("user", "secret", nil), remote.Credentials{Username: "user", Password: "guess"}, errs.Unauthenticated},
		"no repository":        {repo.HTTP("", "", nil) + "/none", remote.Credentials{}, errs.NotFound},
		"nobody there":         {"http://127.0.0.1:1/x", remote.Credentials{}, errs.Unavailable},
		"moved":                {answer(302, ""), remote.Credentials{Username: "u", Password: "p"}, errs.NotFound},
		"page to sign in":      {answer(203, "<html>"), remote.Credentials{}, errs.Unauthenticated},
		"overloaded":           {answer(503, ""), remote.Credentials{}, errs.Unavailable},
		"a web page":           {answer(200, "<html>"), remote.Credentials{}, errs.Invalid},
		"refused":              {answer(200, "0009ERR no"), remote.Credentials{}, errs.Invalid},
		"cut off":              {answer(200, "0032"+hash), remote.Credentials{}, errs.Unavailable},
		"no hash":              {answer(200, "000bxyz HEAD"), remote.Credentials{}, errs.Invalid},
		"wrong key":            {sshURL, remote.Credentials{Key: other, HostKeys: []string{hostKey}}, errs.Unauthenticated},
		"no key":               {sshURL, remote.Credentials{HostKeys: []string{hostKey}}, errs.Unauthenticated},
		"another host key":     {sshURL, remote.Credentials{Key: key, HostKeys: []string{otherHostKey}}, errs.PermissionDenied},
		"no host key":          {sshURL, remote.Credentials{Key: key}, errs.Invalid},
		"no repository by SSH": {sshURL + "x", remote.Credentials{Key: key, HostKeys: []string{hostKey}}, errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) {
			refs, err := remote.Client{}.List(t.Context(), mustParse(t, c.url), c.credentials, []string{""})
			if !errs.Is(err, c.kind) {
				t.Errorf("%v, %v", refs, err)
			}
			if err != nil && (strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "guess")) {
				t.Errorf("the message has a password: %v", err)
			}
		})
	}
}

func TestHostKeyIsShownForPinning(t *testing.T) {
	repo := gittest.New(t)
	url, want := repo.SSH(gittest.Key(t), true)
	got, fingerprint, err := remote.HostKey(t.Context(), mustParse(t, url))
	if err != nil || got != want || !strings.HasPrefix(fingerprint, "SHA256:") {
		t.Errorf("%s %s, %v, want %s", got, fingerprint, err, want)
	}
}

func TestURLs(t *testing.T) {
	for text, want := range map[string]string{
		"https://example.com/a/b.git":       "https://example.com/a/b.git",
		"https://token@example.com:8443/a":  "https://example.com:8443/a",
		"http://127.0.0.1:80/a":             "http://127.0.0.1:80/a",
		"git@example.com:a/b.git":           "git@example.com:a/b.git",
		"example.com:a/b.git":               "example.com:a/b.git",
		"ssh://me@example.com:2222/a/b.git": "ssh://me@example.com:2222/a/b.git",
	} {
		if u, err := remote.ParseURL(text); err != nil || u.String() != want {
			t.Errorf("%s is %v, %v", text, u, err)
		}
	}
	for _, text := range []string{
		"", "a", "/srv/repo", "./repo", "file:///srv/repo", "ext::sh -c id", "ext::id", "fd::7", "git://example.com/a", "ftp://example.com/a",
		"-oProxyCommand=id:a", "ssh://-oProxyCommand=id/a", "ssh://-x@example.com/a", "-x@example.com:a", "example.com:-a", "https:///a", "https://example.com", "https://example.com/",
		"https://user:password@example.com/a", "https://example.com/a?b", "https://example.com/a#b", "https://example.com/a\nb", "https://example.com/%zz",
	} {
		u, err := remote.ParseURL(text)
		if !errs.Is(err, errs.Invalid) {
			t.Errorf("%q is %+v, %v", text, u, err)
		}
		if err != nil && strings.Contains(err.Error(), "password@") {
			t.Errorf("the message has a password: %v", err)
		}
	}
	if rest, user, password := remote.SplitPassword("https://u:p%40@example.com/a"); rest != "https://example.com/a" || user != "u" || password != "p@" {
		t.Errorf("split into %s, %s and %s", rest, user, password)
	}
	for text, want := range map[string]bool{"https://a/b": true, "http://a/b": false, "http://localhost:1/b": true, "http://[::1]/b": true, "a:b": true} {
		if got := mustParse(t, text).Secret(); got != want {
			t.Errorf("a password for %s is secret: %v", text, got)
		}
	}
}

func TestRelativeURLs(t *testing.T) {
	for _, c := range [][3]string{
		{"https://example.com/a/b.git", "../c.git", "https://example.com/a/c.git"},
		{"https://example.com/a/b.git/", "../../d/c", "https://example.com/d/c"},
		{"https://example.com/a%20b/c", "./d", "https://example.com/a%20b/c/d"},
		{"ssh://me@example.com:2222/a/b", "../c", "ssh://me@example.com:2222/a/c"},
		{"git@example.com:a/b.git", "../../d/c.git", "git@example.com:d/c.git"},
		{"git@example.com:/srv/b.git", "../c.git", "git@example.com:/srv/c.git"},
		{"https://example.com/a", "git@example.org:b", "git@example.org:b"},
		{"https://example.com/a", "../../example.org/b", ""},
		{"git@example.com:a", "../../example.org:b", ""},
	} {
		got, err := mustParse(t, c[0]).Resolve(c[1])
		if (err != nil) != (c[2] == "") || err == nil && got.String() != c[2] {
			t.Errorf("%s from %s is %v, %v", c[1], c[0], got, err)
		}
	}
}

func TestSSHURLsOverHTTP(t *testing.T) {
	for _, c := range [][3]string{
		{"git@Example.com:a/c.git", "https://example.com:8443/a/b.git", "https://example.com:8443/a/c.git"},
		{"ssh://git@example.org:2222/a/c.git", "http://example.com:8080/scm/a/b.git", "https://example.org/a/c.git"},
		{"ssh://git@example.com:7999/a/c.git", "https://example.com/git/scm/a/b.git", "https://example.com/git/scm/a/c.git"},
		{"ssh://git@ssh.github.com:443/a/c", "git@example.com:a/b", "https://github.com/a/c"},
		{"git@ssh.dev.azure.com:v3/o/My%20P/c", "https://dev.azure.com/o/p/_git/b", "https://dev.azure.com/o/My%20P/_git/c"},
		{"o@vs-ssh.visualstudio.com:v3/o/p/c", "https://o.visualstudio.com/p/_git/b", "https://o.visualstudio.com/p/_git/c"},
	} {
		if got, err := mustParse(t, c[0]).OverHTTP(mustParse(t, c[1])); err != nil || got.String() != c[2] {
			t.Errorf("%s beside %s is %v, %v", c[0], c[1], got, err)
		}
	}
}

func TestRefNames(t *testing.T) {
	for _, ref := range []string{"", "main", "feature/x-1", "v1.2.3", "refs/heads/main", "ü"} {
		if err := remote.CheckRef(ref); err != nil {
			t.Error(err)
		}
	}
	for _, ref := range []string{"-x", "--upload-pack=id", "a:b", "a b", "a..b", "a/", "/a", "a//b", "a*", "a\n", "a.lock", "a@{1}", "a^", "."} {
		if err := remote.CheckRef(ref); !errs.Is(err, errs.Invalid) {
			t.Errorf("%q: %v", ref, err)
		}
	}
}
