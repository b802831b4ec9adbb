package command

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/git/gittest"
)

// applied runs "project apply" and returns the repository in the request.
func (w *testEnv) applied(args ...string) *gitpb.Source {
	w.t.Helper()
	if code, _, stderr := w.run(append([]string{"project", "apply"}, args...)...); code != 0 {
		w.t.Fatalf("project apply %v: %s", args, stderr)
	}
	return w.cluster.request(projects + "ApplyProject").(*projectpb.ApplyProjectRequest).GetSource()
}

func shop(s *gitpb.Source) *projectpb.Project {
	return &projectpb.Project{Name: "shop", Version: 1, Source: s, CreatedAt: ago(time.Hour), UpdatedAt: ago(time.Hour)}
}

func TestProjectApplyNamesTheRepository(t *testing.T) {
	w := newTestEnv(t)
	w.file("token", "secret\n")
	w.cluster.refuse(projects+"GetProject", errs.NotFound, "no project")
	w.cluster.answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	if got := w.applied("shop"); got != nil {
		t.Errorf("without flags: %v", got)
	}
	got := w.applied("shop", "-git=https://me@example.com/a", "-branch=main", "-path=web", "-poll=1m", "-only-path", "-git-password=@token")
	want := &gitpb.Source{Url: "https://example.com/a", Path: "web", OnlyPath: true, Poll: durationpb.New(time.Minute), Username: "me",
		Credentials: &gitpb.Credentials{Password: "secret"}, Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}}}
	if !proto.Equal(got, want) {
		t.Errorf("applied %v\nwant    %v", got, want)
	}

	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(want)})
	got = w.applied("shop", "-workspace=staging", "-branch=next")
	if got.GetPath() != "web" || !got.GetOnlyPath() || got.GetPoll() == nil || len(got.GetBranches()) != 1 || got.GetBranches()[0].GetWorkspace() != "staging" {
		t.Errorf("a further branch: %v", got)
	}
	if got = w.applied("shop", "-poll=0", "-only-path=false"); got.GetPoll() != nil || got.GetOnlyPath() || got.GetBranches()[0].GetRef() != "main" {
		t.Errorf("without polling: %v", got)
	}
	w.applied("shop", "-git=off")
	if !w.cluster.request(projects + "ApplyProject").(*projectpb.ApplyProjectRequest).GetDeleteSource() {
		t.Error("the repository is not deleted")
	}
	w.fails(codeFailed, "must begin with https://", "project", "apply", "shop", "-git=ext::sh")
}

func TestProjectApplyTakesTheRunnerBlock(t *testing.T) {
	w := newTestEnv(t)
	w.file("waypoint.hcl", `project = "shop"
variable "token" {}
runner {
  data_source "git" {
    url      = "https://example.com/a"
    ref      = workspace.name
    password = var.token
  }
  poll {
    enabled = true
  }
}
app "web" {}
`)
	w.cluster.refuse(projects+"GetProject", errs.NotFound, "no project")
	w.cluster.answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	got := w.applied("-var=token=secret", "-w=staging", "-path=web")
	want := &gitpb.Source{Url: "https://example.com/a", Path: "web", Poll: durationpb.New(30 * time.Second),
		Credentials: &gitpb.Credentials{Password: "secret"}, Branches: []*gitpb.Branch{{Workspace: "staging", Ref: "staging"}}}
	if !proto.Equal(got, want) {
		t.Errorf("applied %v\nwant    %v", got, want)
	}
}

func TestHostKeyIsPinned(t *testing.T) {
	w := newTestEnv(t)
	key := gittest.Key(t)
	url, hostKey := gittest.New(t).SSH(key, true)
	w.file("key", key)
	w.cluster.refuse(projects+"GetProject", errs.NotFound, "no project")
	w.cluster.answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	got := w.applied("shop", "-git="+url, "-ssh-key=@key")
	if len(got.GetHostKeys()) != 1 || got.GetHostKeys()[0] != hostKey || got.GetCredentials().GetSshKey() != strings.TrimSpace(key) || !strings.Contains(w.err.String(), "SHA256:") {
		t.Errorf("applied %v\n%s", got, w.err)
	}
	got.Credentials = nil
	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(got)})
	if w.applied("shop", "-path=a"); strings.Contains(w.err.String(), "SHA256:") {
		t.Error("a known key is pinned again")
	}
}

func TestWebhookSecretIsShownOnce(t *testing.T) {
	w := newTestEnv(t)
	source := &gitpb.Source{Url: "https://example.com/a"}
	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	w.cluster.answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(source)})
	w.cluster.answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Urls: []string{"https://web.example.com/"}}}})
	secret := w.applied("shop", "-webhook-secret=new").GetCredentials().GetWebhook()
	want := "Registered project shop with no apps.\nWebhook  https://web.example.com/.well-known/waypoint/webhook/shop\nSecret   " + secret + "\n"
	if len(secret) < 20 || w.out.String() != want {
		t.Errorf("printed %s\nwant %s", w.out, want)
	}
	w.applied("shop", "-webhook-secret=own", "-json")
	if !strings.Contains(w.out.String(), `"webhook": "own"`) {
		t.Errorf("printed %s", w.out)
	}
}

func TestProjectsShowTheirRepository(t *testing.T) {
	w := newTestEnv(t)
	source := &gitpb.Source{Url: "https://example.com/a", Path: "web", Poll: durationpb.New(time.Minute), Problem: "no such repository", ProblemSince: ago(time.Minute),
		Branches: []*gitpb.Branch{{Workspace: "default"}, {Workspace: "staging", Ref: "next", Commit: strings.Repeat("a", 40)}}}
	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	w.prints(`
Name      shop
Version   1
Git       https://example.com/a, web
Branches  default follows default branch, staging follows next at aaaaaaaaaa
Polled    every 1m 0s
Problem   1m ago: no such repository
Created   1h ago
Changed   1h ago
`, "project", "inspect", "shop")
	w.cluster.answer(projects+"ListProjects", &projectpb.ListProjectsResponse{Projects: []*projectpb.Project{shop(source)}})
	if _, stdout, _ := w.run("project", "list"); !strings.Contains(stdout, "cannot poll https://example.com/a") {
		t.Error(stdout)
	}
}

func TestRemoteJobIsBuiltFromTheRepository(t *testing.T) {
	w, _ := ready(t)
	source := &gitpb.Source{Url: "https://example.com/a", Path: "web", Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}}}
	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	commit := strings.Repeat("a", 40)
	for args, want := range map[string]*deploymentpb.Source{
		"-p=shop":                 {Url: source.Url, Path: "web", Ref: "main"},
		"-p=shop -w=staging":      {Url: source.Url, Path: "web"},
		"-ref=v1":                 {Url: source.Url, Path: "web", Ref: "v1"},
		"-p=other -ref=" + commit: {Url: source.Url, Path: "web", Commit: commit},
	} {
		if code, _, stderr := w.run(append([]string{"up", "-remote", "-detach", "-var=a=b"}, strings.Fields(args)...)...); code != 0 && !strings.Contains(stderr, "a") {
			t.Errorf("%s: %s", args, stderr)
		}
		if got := w.spec(); !proto.Equal(got.GetSource(), want) || got.GetFolder()+got.GetUploadId() != "" {
			t.Errorf("%s: submitted %v, want %v", args, got, want)
		}
	}
	w.cluster.answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(nil)})
	w.run("up", "-remote", "-detach", "-p=shop")
	if got := w.spec(); got.GetUploadId() != folderID {
		t.Errorf("without a repository: submitted %v", got)
	}
	w.fails(codeFailed, "has no Git repository", "up", "-remote", "-ref=v1")
	w.fails(codeUsage, "-ref needs -remote", "up", "-ref=v1")
	w.fails(codeUsage, "-git=URL", "up", "-remote", "-p=other")
}
