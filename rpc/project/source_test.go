package project_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/agent/leader/poll"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestCredentialsOfRepositoriesAreSealed(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(project.New(project.Config{State: f.State(), Sealer: f.Keyring}))
	client := projectpb.NewProjectServiceClient(server.Dial(f.User))
	request := &projectpb.ApplyProjectRequest{Name: "shop", Source: &gitpb.Source{
		Url: "https://example.com/a", Path: "/web/", Username: "me", Problem: "forged", Asked: 9,
		Credentials: &gitpb.Credentials{Password: "hunter2", Webhook: "hook"}, Branches: []*gitpb.Branch{{Workspace: "default", Commit: "forged"}},
	}}
	answer, err := client.ApplyProject(t.Context(), request)
	must.NoError(t, err)
	want := &gitpb.Source{Url: "https://example.com/a", Path: "web", Username: "me", Branches: []*gitpb.Branch{{Workspace: "default"}}}
	if got := answer.GetProject().GetSource(); !proto.Equal(got, want) {
		t.Errorf("a user gets %v, want %v", got, want)
	}
	row := f.Store.Read().Project("shop")
	if text := row.String(); strings.Contains(text, "hunter2") || strings.Contains(text, "hook\"") {
		t.Errorf("the state has a secret: %s", text)
	}
	if got, err := poll.Credentials(row, f.Keyring.Open); got.Password != "hunter2" || got.Username != "me" || err != nil {
		t.Errorf("opened: %v, %v", got, err)
	}
	if secret, err := f.Keyring.Open(row.GetSource().GetSealedWebhook(), state.WebhookAAD("shop")); string(secret) != "hook" || err != nil {
		t.Errorf("the secret of webhooks is %q, %v", secret, err)
	}
	_, job := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop"})
	for _, request := range []*projectpb.ApplyProjectRequest{request, {Name: "shop", DeleteSource: true}} {
		_, err = projectpb.NewProjectServiceClient(server.Dial(job)).ApplyProject(t.Context(), request)
		rpctest.WantError(t, err, errs.PermissionDenied, "only a user")
	}
}

func TestBadRepositoriesAreRefused(t *testing.T) {
	client := start(t)
	https := func(change func(*gitpb.Source)) *gitpb.Source {
		s := &gitpb.Source{Url: "https://example.com/a", Credentials: &gitpb.Credentials{}}
		change(s)
		return s
	}
	for word, s := range map[string]*gitpb.Source{
		"must begin with":  {Url: "ext::sh"},
		"password in it":   {Url: "https://u:p@example.com/a"},
		"https://":         {Url: "http://example.com/a", Credentials: &gitpb.Credentials{Password: "p"}},
		"git@HOST:PATH":    https(func(s *gitpb.Source) { s.Credentials.SshKey = "k" }),
		"line break":       https(func(s *gitpb.Source) { s.Credentials.Password = "a\nb" }),
		"at most 65536":    https(func(s *gitpb.Source) { s.HostKeys = slices.Repeat([]string{strings.Repeat("a", 4096)}, 16) }),
		"at least 5s":      https(func(s *gitpb.Source) { s.Poll = durationpb.New(time.Second) }),
		"public key":       https(func(s *gitpb.Source) { s.HostKeys = []string{"x"} }),
		"path of a folder": https(func(s *gitpb.Source) { s.Path = "a/../../b" }),
		"branch or tag":    https(func(s *gitpb.Source) { s.Branches = []*gitpb.Branch{{Workspace: "w", Ref: "--upload-pack=x"}} }),
		"two branches":     https(func(s *gitpb.Source) { s.Branches = []*gitpb.Branch{{Workspace: "w"}, {Workspace: "w"}} }),
		"workspace":        https(func(s *gitpb.Source) { s.Branches = []*gitpb.Branch{{Workspace: "a/b"}} }),
	} {
		_, err := client.ApplyProject(t.Context(), &projectpb.ApplyProjectRequest{Name: "shop", Source: s})
		if err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("error %v, want the words %q", err, word)
		}
	}
}
