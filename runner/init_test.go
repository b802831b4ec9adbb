package runner_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/internal/git/gittest"
	"waypoint/internal/ids"
	"waypoint/runner"
	"waypoint/test/must"
)

func newInitFixture(t *testing.T) *fixture {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	b := newFixture(t, 15*time.Second, 1)
	plugins, err := runner.BuiltIn()
	must.NoError(t, err)
	b.start(func(c *runner.Config) { c.Plugins = plugins })
	return b
}

// initJob changes the project, and returns a job that checks it.
func (b *fixture) initJob(req *projectpb.ApplyProjectRequest) *jobpb.Spec {
	b.Helper()
	req.Name = "shop"
	answer, err := projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(b.User)).ApplyProject(b.T.Context(), req)
	must.NoError(b, err)
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_INIT, Project: "shop", FilesVersion: answer.GetProject().GetFiles().GetVersion()}
	if source := answer.GetProject().GetSource(); source != nil {
		spec.Source = &deploymentpb.Source{Url: source.GetUrl()}
	}
	return spec
}

func (b *fixture) paste(texts map[string]string) *jobpb.Spec {
	b.Helper()
	return b.initJob(&projectpb.ApplyProjectRequest{Files: &projectpb.Files{Texts: texts}})
}

func (b *fixture) report(spec *jobpb.Spec) *jobpb.Report {
	b.Helper()
	return b.ended(b.submit(spec), jobpb.State_STATE_SUCCEEDED).GetReport()
}

func (b *fixture) failsWith(spec *jobpb.Spec, want string) {
	b.Helper()
	if got := b.ended(b.submit(spec), jobpb.State_STATE_FAILED).GetError(); !strings.Contains(got, want) {
		b.Errorf("the job fails with %q, want %q", got, want)
	}
}

func describeInputs(report *jobpb.Report) string {
	var all []string
	for _, in := range report.GetInputs() {
		text := in.GetName()
		switch {
		case in.GetRequired():
			text += ":required"
		case in.GetBlank():
			text += ":blank"
		case in.GetGenerated():
			text += ":generated"
		}
		if in.GetSensitive() {
			text += ":secret"
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func TestInitJobAsksForVariablesUntilTheyAreStored(t *testing.T) {
	const service = "name: other\nservices:\n  web:\n    image: nginx:${TAG:-1}\n    environment:\n" +
		"      - A=${API_TOKEN:?}\n      - B=${MAIL:?}\n      - C=${NOTE}\n"
	for name, c := range map[string]struct {
		files     map[string]string
		generated string
	}{
		"Compose": {files: map[string]string{"compose.yaml": service + "    ports: ['8080:80']\n"}},
		"Coolify": {map[string]string{"compose.yaml": service + "      - SERVICE_URL_WEB_80\n      - D=$SERVICE_PASSWORD_DB\n"}, "SERVICE_PASSWORD_DB"},
		"Dokploy": {map[string]string{
			"compose.yaml":  service + "      - D=$DB_PASSWORD\n",
			"template.toml": "[variables]\n[config.env]\nDB_PASSWORD = \"${password:16}\"\nMAIL = \"\"\n",
		}, "DB_PASSWORD"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("MAIL", "of the runner")
			b := newInitFixture(t)
			report := b.report(b.paste(c.files))
			got := describeInputs(report)
			wanted := []string{"API_TOKEN:required:secret", "MAIL:required", "NOTE:blank", "TAG"}
			if c.generated != "" {
				wanted = append(wanted, c.generated+":generated:secret")
			}
			if got != strings.Join(wanted, " ") || len(report.GetReach()) == 0 || len(report.GetSurvives()) == 0 {
				t.Errorf("inputs %q, want %q, in %v", got, wanted, report)
			}
			report = b.report(b.initJob(&projectpb.ApplyProjectRequest{Variables: map[string]string{"API_TOKEN": "hunter2", "MAIL": "a@example.com"}}))
			if strings.Contains(describeInputs(report), "required") || strings.Contains(report.String(), "hunter2") {
				t.Errorf("with values: %v", report)
			}
			if projects := b.Store.Read().Projects(); len(projects) != 1 || len(projects[0].GetApps()) > 0 {
				t.Errorf("a check has registered %v", projects)
			}
		})
	}
}

func TestStoredComposeFilesStayInTheirDirectory(t *testing.T) {
	b := newInitFixture(t)
	outside := filepath.Join(t.TempDir(), "file")
	must.NoError(t, os.WriteFile(outside, []byte("A=b\n"), 0o600))
	for _, text := range []string{
		"services: {web: {image: a, env_file: %s}}",
		"services: {web: {build: %s}}",
		"services: {web: {extends: {service: a, file: %s}}}",
		"include: [%s]",
		"services: {web: {image: a, secrets: [s]}}\nsecrets: {s: {file: %s}}",
	} {
		b.failsWith(b.paste(map[string]string{"compose.yaml": fmt.Sprintf(text, outside)}), "stored files may not read this")
	}
}

func TestInitJobSaysWhatUpWouldRefuse(t *testing.T) {
	b := newInitFixture(t)
	first := b.paste(map[string]string{"compose.yaml": "services: {web: {image: a, privileged: true}}"})
	if got := b.report(first).GetRefused(); len(got) != 1 || !strings.Contains(got[0], "waypoint project allow") {
		t.Errorf("refused: %q", got)
	}
	b.failsWith(b.paste(map[string]string{"waypoint.hcl": `project = "other"`}), `belongs to project "other"`)
	b.failsWith(first, "have changed in the meantime")
}

func TestRepositoryNeedsOnlyADockerfile(t *testing.T) {
	b := newInitFixture(t)
	repo := gittest.New(t)
	repo.Commit(map[string]string{"README": "nothing to run"})
	spec := b.initJob(&projectpb.ApplyProjectRequest{Source: &gitpb.Source{Url: repo.HTTP("", "", nil), AutoInit: true}})
	b.failsWith(spec, "no waypoint.hcl, Compose file or Dockerfile")
	commit := repo.Commit(map[string]string{"Dockerfile": "FROM scratch\n"})
	if got := b.report(spec); !slices.Equal(got.GetApps(), []string{"shop"}) || got.GetCommit() != commit {
		t.Errorf("with a Dockerfile: %v", got)
	}
	repo.Commit(map[string]string{"compose.yaml": "name: other\nservices: {web: {build: .}}"})
	if got := b.report(spec); !slices.Equal(got.GetApps(), []string{"web"}) {
		t.Errorf("with a Compose file: %v", got)
	}
}

func TestARepositoryGetsTheFilesOfInitUntilTheyAreEdited(t *testing.T) {
	b := newInitFixture(t)
	repo := gittest.New(t)
	repo.Commit(map[string]string{"app.py": "app = Flask(__name__)", "compose.yaml": "services: {db: {image: postgres}}"})
	spec := b.initJob(&projectpb.ApplyProjectRequest{Source: &gitpb.Source{Url: repo.HTTP("", "", nil), AutoInit: true}})
	added := func() map[string]string {
		api := projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(b.User))
		answer, err := api.GetFiles(t.Context(), &projectpb.GetProjectRequest{Name: "shop"})
		must.NoError(t, err)
		return answer.GetFiles().GetTexts()
	}
	if got := b.report(spec).GetWarnings(); len(got) != 2 || !strings.Contains(added()["Dockerfile"], "app:app") {
		t.Errorf("the warnings are %q, and the files %q", got, added())
	}
	repo.Commit(map[string]string{"uploads/.keep": ""})
	if got := b.report(spec).GetBackups(); len(got) != 1 || !strings.Contains(added()["waypoint.hcl"], "uploads:/app/uploads") {
		t.Errorf("with uploads, the backups are %q, and the files %q", got, added())
	}

	edited := added()
	edited["waypoint.hcl"] = strings.Replace(edited["waypoint.hcl"], `app "shop"`, `app "web"`, 1)
	b.paste(edited)
	if got := b.report(spec).GetApps(); !slices.Equal(got, []string{"web"}) || !maps.Equal(added(), edited) {
		t.Errorf("after an edit, the apps are %q, and the files %q", got, added())
	}
}

func TestADeployedRepositoryKeepsItsFiles(t *testing.T) {
	b := newInitFixture(t)
	repo := gittest.New(t)
	repo.Commit(map[string]string{"Dockerfile": "FROM ruby\nWORKDIR /rails", "bin/rails": "", "config/database.yml": "adapter: sqlite3"})
	spec := b.initJob(&projectpb.ApplyProjectRequest{Source: &gitpb.Source{Url: repo.HTTP("", "", nil), AutoInit: true}, Apps: []string{"shop"}})
	ref := &apppb.Ref{Project: "shop", App: "shop", Workspace: "default"}
	b.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: ids.New(), App: ref}}})
	got := b.report(spec)
	if len(got.GetBackups()) > 0 || len(got.GetWarnings()) != 1 || b.Store.Read().Project("shop").GetAddedFiles() != nil {
		t.Errorf("want no new volume, and a warning: %v", got)
	}
	b.failsWith(b.initJob(&projectpb.ApplyProjectRequest{Apps: []string{"web"}}), "waypoint.hcl")
}
