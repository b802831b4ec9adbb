package runner_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/git/gittest"
	"waypoint/internal/ids"
	"waypoint/test/must"
)

const repositoryApp = `
project = "shop"
app "web" {
  build {
    use "exec" {
      command = ["sh", "-c", "cat text; echo ${gitrefhash()}; echo is ${gitrefpretty()}"]
    }
  }
  deploy {
    use "noop" {}
  }
}
`

// repository gives the project a repository with its file in the folder "web".
func (b *fixture) repository(onlyPath bool) (repo *gittest.Repository, url string) {
	b.Helper()
	b.Setenv("XDG_STATE_HOME", b.TempDir())
	repo = gittest.New(b.T)
	url = repo.HTTP("me", "hunter2", nil)
	secret, err := proto.Marshal(&gitpb.Credentials{Password: "hunter2"})
	must.NoError(b, err)
	sealed, err := b.Keyring.Seal(secret, state.SourceAAD("shop"), ids.New())
	must.NoError(b, err)
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}, Source: &gitpb.Source{
		Url: url, Path: "web", OnlyPath: onlyPath, Username: "me", Sealed: sealed, Branches: []*gitpb.Branch{{Workspace: "default", Ref: "main"}},
	}}})
	return repo, url
}

func TestJobIsBuiltFromARepository(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	repo, url := b.repository(false)
	commit := repo.Commit(map[string]string{"web/waypoint.hcl": repositoryApp, "web/text": "from git hunter2"})
	repo.Git("tag", "v1.2")
	b.start(nil)
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default", Source: &deploymentpb.Source{Url: url, Ref: "main", Path: "web"}}
	id := b.submit(spec)
	if job := b.ended(id, jobpb.State_STATE_SUCCEEDED); job.GetCommit() != commit {
		t.Errorf("the job has found commit %q, want %s", job.GetCommit(), commit)
	}
	if text := b.watch(0, id, nil).text; !strings.Contains(text, "from git ***") || !strings.Contains(text, commit+"\nis v1.2\n") {
		t.Errorf("the output is %s", text)
	}
	want := &deploymentpb.Source{Url: url, Ref: "main", Path: "web", Commit: commit, Author: "test", Subject: "change"}
	if got := b.Store.Read().Builds(webRef(), 1)[0].GetSource(); !proto.Equal(got, want) {
		t.Errorf("the build's source is %v, want %v", got, want)
	}
	if left, err := os.ReadDir(tempDirs()); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	spec.Source.Ref = "missing"
	if job := b.ended(b.submit(spec), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), `no branch or tag "missing"`) {
		t.Errorf("the error is %s", job.GetError())
	}
}

func TestCredentialsAreOnlyForTheProjectsRepository(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	repo, url := b.repository(false)
	repo.Commit(map[string]string{"web/waypoint.hcl": repositoryApp})
	b.start(nil)
	other := strings.Replace(url, "127.0.0.1", "localhost", 1)
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_BUILD, Project: "shop", Source: &deploymentpb.Source{Url: other, Path: "web"}}
	if job := b.ended(b.submit(spec), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), "does not accept the username and password") {
		t.Errorf("the error is %s", job.GetError())
	}
}

func TestPolledCommitThatChangesNothingIsNotDeployed(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	repo, url := b.repository(true)
	b.start(nil)
	deploy := func(commit string) (stages int) {
		t.Helper()
		id := ids.New()
		b.Lead(&commandpb.Command_SourceReport{SourceReport: &commandpb.SourceReport{Report: &gitpb.Report{Project: "shop", Url: url, Moves: []*gitpb.Move{
			{Branch: &gitpb.Branch{Workspace: "default", Ref: "main", Commit: commit}, JobId: id},
		}}}})
		return len(b.ended(id, jobpb.State_STATE_SUCCEEDED).GetStages())
	}
	if n := deploy(repo.Commit(map[string]string{"web/waypoint.hcl": repositoryApp, "web/text": "1"})); n < 3 {
		t.Errorf("the first commit has %d stages", n)
	}
	if n := deploy(repo.Commit(map[string]string{"other": "1"})); n != 1 {
		t.Errorf("a commit outside of the path has %d stages, want only the fetch", n)
	}
	if n := deploy(repo.Commit(map[string]string{"web/text": "2"})); n < 3 {
		t.Errorf("a commit in the path has %d stages", n)
	}
}
