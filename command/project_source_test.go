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
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/git/gittest"
	"waypoint/test/clitest"
)

// applied runs "project apply" and returns the repository in the request.
func applied(w *clitest.Fixture, args ...string) *gitpb.Source {
	w.T.Helper()
	if code, _, stderr := w.Run(append([]string{"project", "apply"}, args...)...); code != 0 {
		w.T.Fatalf("project apply %v: %s", args, stderr)
	}
	return w.Cluster.Request(projects + "ApplyProject").(*projectpb.ApplyProjectRequest).GetSource()
}

func shop(s *gitpb.Source) *projectpb.Project {
	return &projectpb.Project{Name: "shop", Version: 1, Source: s, CreatedAt: clitest.Ago(time.Hour), UpdatedAt: clitest.Ago(time.Hour)}
}

func TestProjectApplyNamesTheRepository(t *testing.T) {
	w := newTestEnv(t)
	w.WriteFile("token", "secret\n")
	w.Cluster.Refuse(projects+"GetProject", errs.NotFound, "no project")
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	if got := applied(w, "shop"); got != nil {
		t.Errorf("without flags: %v", got)
	}
	got := applied(w, "shop", "-git=https://me@example.com/a", "-branch=main", "-path=web", "-poll=1m", "-only-path", "-git-password=@token")
	want := &gitpb.Source{Url: "https://example.com/a", Path: "web", OnlyPath: true, Poll: durationpb.New(time.Minute), Username: "me",
		Credentials: &gitpb.Credentials{Password: "secret"}, Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}}}
	if !proto.Equal(got, want) {
		t.Errorf("applied %v\nwant    %v", got, want)
	}

	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(want)})
	got = applied(w, "shop", "-workspace=staging", "-branch=next")
	if got.GetPath() != "web" || !got.GetOnlyPath() || got.GetPoll() == nil || len(got.GetBranches()) != 1 || got.GetBranches()[0].GetWorkspace() != "staging" {
		t.Errorf("a further branch: %v", got)
	}
	if got = applied(w, "shop", "-poll=0", "-only-path=false"); got.GetPoll() != nil || got.GetOnlyPath() || got.GetBranches()[0].GetRef() != "main" {
		t.Errorf("without polling: %v", got)
	}
	applied(w, "shop", "-git=off")
	if !w.Cluster.Request(projects + "ApplyProject").(*projectpb.ApplyProjectRequest).GetDeleteSource() {
		t.Error("the repository is not deleted")
	}
	w.Fails(cli.ExitFailure, "must begin with https://", "project", "apply", "shop", "-git=ext::sh")
}

func TestProjectApplyTakesTheRunnerBlock(t *testing.T) {
	w := newTestEnv(t)
	w.WriteFile("waypoint.hcl", `project = "shop"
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
	w.Cluster.Refuse(projects+"GetProject", errs.NotFound, "no project")
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	got := applied(w, "-var=token=secret", "-w=staging", "-path=web")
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
	w.WriteFile("key", key)
	w.Cluster.Refuse(projects+"GetProject", errs.NotFound, "no project")
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(&gitpb.Source{})})
	got := applied(w, "shop", "-git="+url, "-ssh-key=@key")
	if len(got.GetHostKeys()) != 1 || got.GetHostKeys()[0] != hostKey || got.GetCredentials().GetSshKey() != strings.TrimSpace(key) || !strings.Contains(w.Err.String(), "SHA256:") {
		t.Errorf("applied %v\n%s", got, w.Err)
	}
	got.Credentials = nil
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(got)})
	if applied(w, "shop", "-path=a"); strings.Contains(w.Err.String(), "SHA256:") {
		t.Error("a known key is pinned again")
	}
}

func TestWebhookSecretIsShownOnce(t *testing.T) {
	w := newTestEnv(t)
	source := &gitpb.Source{Url: "https://example.com/a"}
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{Project: shop(source)})
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Urls: []string{"https://web.example.com/"}}}})
	secret := applied(w, "shop", "-webhook-secret=new").GetCredentials().GetWebhook()
	want := "Registered project shop with no apps.\nWebhook  https://web.example.com/.well-known/waypoint/webhook/shop\nSecret   " + secret + "\n"
	if len(secret) < 20 || w.Out.String() != want {
		t.Errorf("printed %s\nwant %s", w.Out, want)
	}
	applied(w, "shop", "-webhook-secret=own", "-json")
	if !strings.Contains(w.Out.String(), `"webhook": "own"`) {
		t.Errorf("printed %s", w.Out)
	}
}

func TestProjectsShowTheirRepository(t *testing.T) {
	w := newTestEnv(t)
	source := &gitpb.Source{Url: "https://example.com/a", Path: "web", Poll: durationpb.New(time.Minute), Problem: "no such repository", ProblemSince: clitest.Ago(time.Minute),
		Branches: []*gitpb.Branch{{Workspace: "default"}, {Workspace: "staging", Ref: "next", Commit: strings.Repeat("a", 40)}}}
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	w.Prints(`
Name      shop
Version   1
Allowed   capabilities, docker-socket (as before release 0.3)
Git       https://example.com/a, web
Branches  default follows default branch, staging follows next at aaaaaaaaaa
Polled    every 1m 0s
Problem   1m ago: no such repository
Statuses  off, until -git-host names the kind of the host
Created   1h ago
Changed   1h ago
`, "project", "inspect", "shop")
	w.Cluster.Answer(projects+"ListProjects", &projectpb.ListProjectsResponse{Projects: []*projectpb.Project{shop(source)}})
	if stdout, _ := w.Succeeds("project", "list"); !strings.Contains(stdout, "cannot poll https://example.com/a") {
		t.Error(stdout)
	}
}

func TestRemoteJobIsBuiltFromTheRepository(t *testing.T) {
	w, _ := ready(t)
	source := &gitpb.Source{Url: "https://example.com/a", Path: "web", Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}}}
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(source)})
	commit := strings.Repeat("a", 40)
	for args, want := range map[string]*deploymentpb.Source{
		"-p=shop":                 {Url: source.Url, Path: "web", Ref: "main"},
		"-p=shop -w=staging":      {Url: source.Url, Path: "web"},
		"-ref=v1":                 {Url: source.Url, Path: "web", Ref: "v1"},
		"-p=other -ref=" + commit: {Url: source.Url, Path: "web", Commit: commit},
	} {
		if code, _, stderr := w.Run(append([]string{"up", "-remote", "-detach", "-var=a=b"}, strings.Fields(args)...)...); code != 0 && !strings.Contains(stderr, "a") {
			t.Errorf("%s: %s", args, stderr)
		}
		if got := submittedSpec(w); !proto.Equal(got.GetSource(), want) || got.GetFolder()+got.GetUploadId() != "" {
			t.Errorf("%s: submitted %v, want %v", args, got, want)
		}
	}
	w.Cluster.Answer(projects+"GetProject", &projectpb.GetProjectResponse{Project: shop(nil)})
	w.Succeeds("up", "-remote", "-detach", "-p=shop")
	if got := submittedSpec(w); got.GetUploadId() != folderID {
		t.Errorf("without a repository: submitted %v", got)
	}
	w.Fails(cli.ExitFailure, "has no Git repository", "up", "-remote", "-ref=v1")
	w.Fails(cli.ExitUsage, "-ref needs -remote", "up", "-ref=v1")
	w.Fails(cli.ExitUsage, "-git=URL", "up", "-remote", "-p=other")
}
