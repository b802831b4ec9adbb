package runner_test

import (
	"fmt"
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
	deploy := func(commit string) (stages int) { return len(b.push(url, commit).GetStages()) }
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

// push reports a commit as polling does, and waits for its job.
func (b *fixture) push(url, commit string) *jobpb.Job {
	b.Helper()
	id := ids.New()
	b.Lead(&commandpb.Command_SourceReport{SourceReport: &commandpb.SourceReport{Report: &gitpb.Report{Project: "shop", Url: url, Moves: []*gitpb.Move{
		{Branch: &gitpb.Branch{Workspace: "default", Ref: "main", Commit: commit}, JobId: id},
	}}}})
	return b.ended(id, jobpb.State_STATE_SUCCEEDED)
}

// wantReleases pushes a change of one file, and checks which apps its job releases.
func (b *fixture) wantReleases(repo *gittest.Repository, url, file, want string) {
	b.Helper()
	var released []string
	for _, stage := range b.push(url, repo.Commit(map[string]string{file: ids.New()})).GetStages() {
		if stage.GetName() == "release" {
			released = append(released, stage.GetApp())
		}
	}
	if got := strings.Join(released, " "); got != want {
		b.Errorf("a commit to %s has released %q, want %q", file, got, want)
	}
}

func (b *fixture) rollBackWeb() {
	b.Helper()
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_ROLLBACK, Project: "shop", App: "web", Workspace: "default"}
	b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED)
}

func TestAPushReplacesOnlyTheAppsThatItConcerns(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	repo, url := b.repository(false)
	files := map[string]string{
		"web/waypoint.hcl":              `project = "shop"`,
		"web/package.json":              `{"workspaces": ["apps/*", "packages/*"]}`,
		"web/packages/ui/package.json":  `{"name": "ui", "dependencies": {"css": "*"}}`,
		"web/packages/css/package.json": `{"name": "css"}`,
	}
	for _, app := range []struct{ name, uses string }{{"web", "ui"}, {"admin", "css"}, {"api", "pg"}} {
		files["web/apps/"+app.name+"/package.json"] = `{"dependencies": {"` + app.uses + `": "*"}}`
		files["web/waypoint.hcl"] += fmt.Sprintf("\napp %q {\nwatch = [\"apps/%[1]s\"]\nbuild {\nuse \"noop\" {}\n}\ndeploy {\nuse \"noop\" {}\n}\n}", app.name)
	}
	repo.Commit(files)
	b.start(nil)

	b.wantReleases(repo, url, "README.md", "web admin api")
	b.wantReleases(repo, url, "web/apps/api/main.js", "api")
	b.wantReleases(repo, url, "web/packages/ui/a.js", "web")
	b.wantReleases(repo, url, "web/packages/css/a.css", "web admin")
	b.wantReleases(repo, url, "web/docs/a.md", "")
	b.rollBackWeb()
	b.wantReleases(repo, url, "web/apps/api/main.js", "api")
	b.wantReleases(repo, url, "web/package-lock.json", "web admin api")
}

func TestOnlyPathFollowsTheWorkspaceAndKeepsARollback(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	repo, url := b.repository(true)
	repo.Commit(map[string]string{
		"package.json": `{"workspaces": ["*"]}`, "ui/package.json": `{"name": "ui"}`, "other/package.json": "{}",
		"web/waypoint.hcl": repositoryApp, "web/package.json": `{"dependencies": {"ui": "*"}}`,
	})
	b.start(nil)

	b.wantReleases(repo, url, "web/text", "web")
	b.wantReleases(repo, url, "ui/a.js", "web")
	b.rollBackWeb()
	b.wantReleases(repo, url, "other/a.js", "")
	b.wantReleases(repo, url, "web/text", "web")
}
