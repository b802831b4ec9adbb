package runner_test

import (
	"strings"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/test/must"
)

// configure sets a configuration variable of the project.
func (b *fixture) configure(app, workspace, name string) {
	scope := &configpb.Scope{Project: "shop", App: app, Workspace: workspace}
	sealed, err := b.Keyring.Seal([]byte("configured"), state.ConfigAAD(scope, name), ids.New())
	must.NoError(b, err)
	changes := []*configpb.Change{{Scope: scope, Name: name, Sealed: sealed}}
	b.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: changes}})
}

// forkStaging records the fork "try".
func (b *fixture) forkStaging() {
	b.configure("", "staging", "THEME")
	fence, _ := b.Job(&jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_FORK, Project: "shop", Workspace: "try", Fork: &jobpb.ForkWork{From: "staging"},
	})
	for _, kind := range []commandpb.Kind{
		&commandpb.Command_ForkBegin{ForkBegin: &commandpb.ForkBegin{}},
		&commandpb.Command_ForkFinish{ForkFinish: &commandpb.ForkFinish{}},
	} {
		_, err := b.Apply(b.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.JobTokenID(fence.GetJobId(), 1), Kind: kind})
		must.NoError(b, err)
	}
	b.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_SUCCEEDED}})
	b.Do(&commandpb.Command_RunnerDetach{RunnerDetach: &commandpb.RunnerDetach{
		Id: b.job(fence.GetJobId()).GetRunnerId(), NodeId: b.NodeID, NodeBoot: b.BootID, Generation: 1, Gone: true,
	}})
}

func TestForksAndPreviewsLeaveTheDataOfOthersAlone(t *testing.T) {
	const orders = `"mysql://shop:word@orders.example.com/shop"`
	b := newConfineFixture(t)
	b.forkStaging()
	out := t.TempDir()
	writePullRequest(t, out, out, map[string]string{"a.db": ""})
	docker := func(body string) map[string]string { return hclFiles("", deploys("docker", body)) }
	for _, c := range []struct {
		files         map[string]string
		reaches, says string
	}{
		{hclFiles("", reads(orders)), "orders.example.com", "outside databases: X."},
		{composeFiles("env_file: e", "", "e", "DB_HOST=10.9.8.7\nDB_PASS=hunter2"), "hunter2", "DB_HOST, DB_PASS."},
		{docker(`binds = ["OUT/a.db:/a.db"]`), `:/a.db"`, "/a.db."},
		{composeFiles(`volumes: ["./a.db:/a.db"]`, "", "a.db", ""), `:/a.db"`, "can only read"},
		{docker(`binds = ["OUT:/data"]`), out + ":/data", "an empty volume"},
		{docker(`external_volumes = ["live:/data"]`), `"live:/data"`, "an empty volume"},
		{docker(`binds = ["/run/no-such-db:/db:ro"]`), ":/db:ro", "goes without the bind"},
		{docker(`networks = ["backend"]`), `"backend"`, "goes without networks"},
	} {
		b.dir = t.TempDir()
		writePullRequest(t, b.dir, out, c.files)
		for workspace, isCopy := range map[string]bool{"staging": false, "try": true, "pr-7": true} {
			failure, seen := b.observe(workspace, nil)
			if failure != "" || strings.Contains(seen, c.reaches) == isCopy || strings.Contains(seen, c.says) != isCopy {
				t.Errorf("%s with %v:\n%s", workspace, c.files, seen)
			}
		}
	}

	t.Log("what is chosen for them, or only read by a fork, stays")
	b.initJob(&projectpb.ApplyProjectRequest{PreviewVariables: map[string]string{"db": "test.example.com"}})
	for _, c := range []struct {
		workspace string
		files     map[string]string
		gets      string
	}{
		{"pr-7", hclFiles(`variable "db" {}`, reads(`"mysql://${var.db}/a"`)), "X=mysql://test.example.com/a"},
		{"try", hclFiles("", "workspace \"try\" {\n"+reads(orders)+"}"), "orders.example.com"},
		{"try", hclFiles("", "workspace \"try\" {\n"+deploys("docker", `binds = ["OUT:/data"]`)+"}"), out + ":/data"},
		{"try", hclFiles("", "workspace \"staging\" {\n"+reads(`"sink"`)+"}"), "X=sink"},
		{"try", docker(`binds = ["OUT:/data:ro"]`), out + ":/data:ro"},
	} {
		b.dir = t.TempDir()
		writePullRequest(t, b.dir, out, c.files)
		if failure, seen := b.observe(c.workspace, nil); failure != "" || !strings.Contains(seen, c.gets) {
			t.Errorf("%s lacks %s:\n%s", c.workspace, c.gets, seen)
		}
	}
}

func TestThePasswordInAFileDoesNotReplaceWithheldConfiguration(t *testing.T) {
	b := newConfineFixture(t)
	for _, c := range []struct {
		app, name string
		files     map[string]string
	}{
		{"", "ROOT_PW", composeFiles("environment: {ROOT_PW: admin}", "")},
		{"web", "TOKEN", hclFiles("", deploys("docker", "")+`config { env = { TOKEN = "admin" } }`)},
	} {
		b.dir = t.TempDir()
		writePullRequest(t, b.dir, "", c.files)
		b.configure(c.app, "", c.name)
		if failure, seen := b.observe("pr-7", nil); !strings.Contains(failure, c.name+"=...") {
			t.Error(seen)
		}
		b.configure(c.app, configpb.AllPreviews, c.name)
		if failure, seen := b.observe("pr-7", nil); failure != "" {
			t.Error(seen)
		}
	}
}
