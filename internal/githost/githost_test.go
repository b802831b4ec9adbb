package githost_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/api/gitpb"
	"waypoint/errs"
	"waypoint/internal/githost"
	standin "waypoint/test/githost"
	"waypoint/test/must"
)

const commit = "0123456789abcdef0123456789abcdef01234567"

func open(t *testing.T, source *gitpb.Source) *githost.Client {
	t.Helper()
	c, err := githost.Open(source, source.GetCredentials())
	must.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func eachHost(t *testing.T, test func(*testing.T, *standin.Host, *githost.Client)) {
	for _, kind := range standin.Kinds() {
		t.Run(kind, func(t *testing.T) {
			h := standin.New(t, kind)
			test(t, h, open(t, h.Source()))
		})
	}
}

// serve returns a client for a Gitea that answers as the handler does.
func serve(t *testing.T, handler http.HandlerFunc) *githost.Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	secrets := &gitpb.Credentials{ApiToken: "hunter2"}
	return open(t, &gitpb.Source{Url: server.URL + "/a/b", Host: &gitpb.Host{Kind: gitpb.Gitea}, Credentials: secrets})
}

func wantError(t *testing.T, err error, kind errs.Kind, words string) {
	t.Helper()
	if !errs.Is(err, kind) || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want %v with %q and without the token", err, kind, words)
	}
}

func TestOnlyBranchesOfTheRepositoryAreNoForks(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		h.SetPageSize(2)
		h.Put(standin.PullRequest{Number: 1, Title: "two\nlines", Author: "ann", Branch: "fix", Commit: commit})
		h.Put(standin.PullRequest{Number: 2, Fork: true, Commit: "--no-hash"})
		h.Put(standin.PullRequest{Number: 3, ForkDeleted: true})
		h.Put(standin.PullRequest{Number: 4, Closed: true})
		all, err := c.PullRequests(t.Context())
		must.NoError(t, err)
		want := githost.PullRequest{
			Number: 1, Title: "two lines", Author: "ann", Branch: "fix", Commit: commit, Base: "main", Open: true,
			URL: strings.TrimSuffix(h.Source().GetUrl(), ".git") + "/pulls/1",
		}
		if len(all) != 3 || all[0] != want || !all[1].Fork || all[1].Commit != "" || !all[2].Fork {
			t.Errorf("got %+v", all)
		}
		if p, err := c.PullRequest(t.Context(), 4); err != nil || p.Open {
			t.Errorf("the closed one: %+v, %v", p, err)
		}
		_, err = c.PullRequest(t.Context(), 5)
		wantError(t, err, errs.NotFound, "not found")
	})
}

func TestPullRequestsWithoutABranchAtGitea(t *testing.T) {
	h := standin.New(t, gitpb.Gitea)
	h.Put(standin.PullRequest{Number: 1, AGit: true})
	h.Put(standin.PullRequest{Number: 2, Branch: "fix", BranchDeleted: true})
	all, err := open(t, h.Source()).PullRequests(t.Context())
	must.NoError(t, err)
	if !all[0].Fork || all[1].Fork || !all[1].BranchDeleted || all[1].Branch != "fix" {
		t.Errorf("got %+v", all)
	}
}

func TestPagesThatShiftHideNoOpenPullRequest(t *testing.T) {
	h := standin.New(t, gitpb.GitHub) // It announces no total.
	c := open(t, h.Source())
	rapid.Check(t, func(r *rapid.T) {
		const count = 7
		for n := range uint64(count) {
			h.Put(standin.PullRequest{Number: n + 1})
		}
		h.SetPageSize(rapid.IntRange(2, 4).Draw(r, "page size"))
		closing := rapid.SliceOfN(rapid.Uint64Range(0, count), 0, 6).Draw(r, "closed before each request")
		var requests atomic.Int32
		h.Intercept(func(*http.Request) int {
			if i := int(requests.Add(1)) - 1; i < len(closing) {
				h.Close(closing[i])
			}
			return 0
		})
		all, err := c.PullRequests(t.Context())
		if err != nil && len(closing) > 4 {
			return
		}
		for n := range uint64(count) {
			isListed := slices.ContainsFunc(all, func(p githost.PullRequest) bool { return p.Number == n+1 })
			if !isListed && !slices.Contains(closing, n+1) {
				r.Fatalf("%d is not in %+v, %v", n+1, all, err)
			}
		}
	})
}

func TestAPartOfTheListIsAnError(t *testing.T) {
	for name, answer := range map[string]struct{ header, value, body string }{
		"a login page":      {body: "<html>hunter2"},
		"an object":         {body: "{}"},
		"null":              {body: "null"},
		"an item of null":   {body: "[null]"},
		"a cut connection":  {"Content-Length", "100", "[]"},
		"fewer than stated": {"X-Total-Count", "1", "[]"},
		"endless pages":     {"X-Next-Page", "2", "[]"},
	} {
		c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(answer.header, answer.value)
			_, _ = io.WriteString(w, answer.body)
		})
		if _, err := c.PullRequests(t.Context()); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSecretsReachNoOtherServer(t *testing.T) {
	other := standin.New(t, gitpb.Gitea)
	other.Intercept(func(r *http.Request) int {
		t.Errorf("the other server gets %s", r.URL)
		return 0
	})
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("page") != "1" {
			http.Redirect(w, r, other.API(), http.StatusTemporaryRedirect)
			return
		}
		w.Header().Set("Link", "<"+other.API()+`>; rel="next"`)
		_, _ = io.WriteString(w, "[]")
	})
	_, err := c.PullRequests(t.Context())
	wantError(t, err, errs.Invalid, "redirects are not followed")

	source := standin.New(t, gitpb.Gitea).Source()
	source.Host.Api = other.API()
	_, err = githost.Open(source, source.GetCredentials())
	wantError(t, err, errs.Invalid, "another server")
}

func TestDevelopersReachOnlyTheRepositorysServerInPrivateNetworks(t *testing.T) {
	h := standin.New(t, gitpb.Gitea)
	source := h.Source()
	source.Credentials.ApiToken = standin.Token
	source.Host.Api = h.API()
	source.Host.Restricted = true
	_, err := open(t, source).DefaultBranch(t.Context())
	must.NoError(t, err)
	source.Url = strings.Replace(source.GetUrl(), "127.0.0.1", "localhost", 1)
	_, err = open(t, source).DefaultBranch(t.Context())
	wantError(t, err, errs.Invalid, "let an admin")
	source.Host.Restricted = false
	_, err = open(t, source).DefaultBranch(t.Context())
	must.NoError(t, err)
}

func TestErrorsSayWhatToDo(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		status := githost.Status{Context: "c", State: githost.Success}
		source := h.Source()
		source.Credentials.ApiToken = "hunter2"
		wantError(t, open(t, source).SetStatus(t.Context(), commit, status), errs.Unauthenticated, "-git-token")
		source.Credentials.ApiToken = standin.ReadOnlyToken
		wantError(t, open(t, source).SetStatus(t.Context(), commit, status), errs.PermissionDenied, `the scope "`)
		h.SetRateLimit(30 * time.Minute)
		err := c.SetStatus(t.Context(), commit, status)
		wantError(t, err, errs.Unavailable, "rate limit")
		if pause := githost.RetryAfter(err); pause < 20*time.Minute || pause > 31*time.Minute {
			t.Errorf("the pause is %s", pause)
		}
	})
}

func TestAnUnknownCommitIsNoOutageOfGitea(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(map[string]int{"POST": http.StatusInternalServerError, "GET": http.StatusNotFound}[r.Method])
	})
	wantError(t, c.SetStatus(t.Context(), commit, githost.Status{}), errs.NotFound, "not found")
}

func TestEachStateCanBeRepeated(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		for _, state := range []githost.State{githost.Pending, githost.Failure, githost.Canceled, githost.Success} {
			status := githost.Status{Context: "c", State: state, Description: strings.Repeat("long ", 99)}
			must.NoError(t, c.SetStatus(t.Context(), commit, status))
			must.NoError(t, c.SetStatus(t.Context(), commit, status))
		}
		if all := h.Statuses(commit); all[0].State != "pending" || all[len(all)-1].State != "success" {
			t.Errorf("got %+v", all)
		}
	})
}

func TestAStatusEndsInThePipelineInWhichItIsPending(t *testing.T) {
	h := standin.New(t, gitpb.GitLab)
	c := open(t, h.Source())
	must.NoError(t, c.SetStatus(t.Context(), commit, githost.Status{Context: "a/b", State: githost.Pending}))
	h.StartPipeline(standin.Pipeline{Commit: commit, Ref: "main"})
	must.NoError(t, c.SetStatus(t.Context(), commit, githost.Status{Context: "a/b", State: githost.Success}))
	if all := h.Statuses(commit); all[0].Pipeline != all[1].Pipeline {
		t.Errorf("got %+v", all)
	}
}

func TestOnlyTheTokensOwnCommentIsFound(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		h.SetPageSize(2)
		h.Put(standin.PullRequest{Number: 7})
		h.AddComment(7, "marker of a stranger")
		must.NoError(t, c.CreateComment(t.Context(), 7, "> marker in a quote"))
		must.NoError(t, c.CreateComment(t.Context(), 7, "marker"))
		found, err := c.FindComment(t.Context(), 7, "marker")
		must.NoError(t, err)
		must.NoError(t, c.EditComment(t.Context(), 7, found.ID, "edited"))
		if all := h.Comments(7); all[2].Body != "edited" {
			t.Errorf("got %+v", all)
		}
	})
}

func TestChangesPath(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		h.SetPageSize(1)
		for _, test := range []struct {
			files []string
			want  bool
		}{
			{[]string{"README", "web/main.go"}, true},
			{[]string{"website/a", "docs/web/a"}, false},
			{slices.Repeat([]string{"too many"}, 41), true},
		} {
			h.Put(standin.PullRequest{Number: 1, Files: test.files})
			if got, err := c.ChangesPath(t.Context(), 1, "web"); got != test.want || err != nil {
				t.Errorf("%q: %v, %v", test.files, got, err)
			}
		}
	})
}

func TestBotsAreKnownByTheirNames(t *testing.T) {
	eachHost(t, func(t *testing.T, h *standin.Host, c *githost.Client) {
		for name, want := range map[string]bool{
			"dependabot[bot]": true, "Renovate": true, "deps-bot": true, "group_7_bot_1f": true, "service_account_9a": true,
			"talbot": false, "bottle": false, "renovator": false,
		} {
			h.Put(standin.PullRequest{Number: 1, Author: name})
			if p, err := c.PullRequest(t.Context(), 1); err != nil || p.Bot != want {
				t.Errorf("%s: %+v, %v", name, p, err)
			}
		}
	})
}

func TestACachedListSeesEachChangeAndOtherwiseCostsNothing(t *testing.T) {
	h := standin.New(t, gitpb.GitHub)
	var cache githost.Cache
	list := func() []githost.PullRequest {
		c := open(t, h.Source())
		c.UseCache(&cache)
		all, err := c.PullRequests(t.Context())
		must.NoError(t, err)
		return all
	}
	for _, count := range []uint64{0, 99, 100, 101, 100, 3} { // A page has 100 items.
		for n := range uint64(101) {
			h.Put(standin.PullRequest{Number: n + 1, Closed: n >= count, Labels: []string{"a"}, ByBot: true})
		}
		fresh := list()
		before := h.Counted()
		if cached := list(); len(fresh) != int(count) || !slices.Equal(fresh, cached) || h.Counted() != before {
			t.Errorf("of %d, got %d, and then %d for %d requests", count, len(fresh), len(cached), h.Counted()-before)
		}
	}
}
