package project_test

import (
	"bytes"
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestTheAPITokenStaysOnlyWithItsURLAndAPI(t *testing.T) {
	const url, api = "https://example.com/a/b", "https://api.example.com"
	f := rpctest.New(t)
	server := f.Serve(project.New(project.Config{State: f.State(), Sealer: f.Keyring}))
	developer := f.UserWith(authpb.Role_ROLE_DEVELOPER)
	apply := func(token string, source *gitpb.Source) *gitpb.Source {
		request := &projectpb.ApplyProjectRequest{Name: "shop", Source: source}
		answer, err := projectpb.NewProjectServiceClient(server.Dial(token)).ApplyProject(t.Context(), request)
		must.NoError(t, err)
		if len(answer.GetProject().GetSource().GetHost().GetSealedToken()) > 0 {
			t.Error("a user gets the sealed token")
		}
		return f.Store.Read().Project("shop").GetSource()
	}
	for name, test := range map[string]struct {
		url              string
		host             *gitpb.Host
		kept, restricted bool
	}{
		"no settings":  {url: url, kept: true},
		"the same API": {url: url, host: &gitpb.Host{Kind: gitpb.Forgejo, Api: api + "/"}, kept: true},
		"another API":  {url: url, host: &gitpb.Host{Kind: gitpb.Gitea, Api: api + ":1"}, restricted: true},
		"another URL":  {url: url + "c", host: &gitpb.Host{Kind: gitpb.Gitea, Api: api}, restricted: true},
		"only a URL":   {url: url + "c"},
		"none":         {url: url, host: &gitpb.Host{Kind: gitpb.NoHost, Api: api}},
	} {
		secrets := &gitpb.Credentials{ApiToken: "hunter2"}
		apply(f.User, &gitpb.Source{Url: url, Host: &gitpb.Host{Kind: gitpb.Gitea, Api: api}, Credentials: secrets})
		got := apply(developer, &gitpb.Source{Url: test.url, Host: test.host})
		kept := false
		for aad, sealed := range f.Store.Read().Sealed() { // A new root key seals all of these again.
			plain, _ := f.Keyring.Open(sealed, aad)
			kept = kept || bytes.Contains(plain, []byte("hunter2"))
		}
		goesToRunners := len(got.GetSealed()) > 0
		if kept != test.kept || got.GetHost().GetRestricted() != test.restricted || goesToRunners {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestBadSettingsOfGitHostsAreRefused(t *testing.T) {
	client := start(t)
	for words, source := range map[string]*gitpb.Source{
		"no kind of Git host": {Host: &gitpb.Host{Kind: "svn"}},
		"-git-host=github":    {Credentials: &gitpb.Credentials{ApiToken: "a"}},
		"a line break":        {Credentials: &gitpb.Credentials{ApiToken: "a\nb"}},
		"others could read":   {Host: &gitpb.Host{Kind: gitpb.Gitea, Api: "http://example.com"}},
		"URL of the web UI":   {Host: &gitpb.Host{Ui: "example.com"}},
	} {
		source.Url = "https://example.com/a/b"
		_, err := client.ApplyProject(t.Context(), &projectpb.ApplyProjectRequest{Name: "shop", Source: source})
		rpctest.WantError(t, err, errs.Invalid, words)
	}
}
