package runner_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/jobpb"
	"waypoint/runner/plugin"
)

const noopApp = "build {\n  use \"noop\" {}\n}\ndeploy {\n  use \"noop\" {}\n}\n"

func webRef() *apppb.Ref { return &apppb.Ref{Project: "shop", App: "web", Workspace: "default"} }

func TestProjectFileSetsFilesAndPolicy(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.start(nil)
	var order []string
	b.OnApply(func(c *commandpb.Command) error {
		switch {
		case c.GetConfigPolicySet() != nil:
			order = append(order, "policy")
		case c.GetConfigSet() != nil:
			order = append(order, "variables")
		}
		return nil
	})
	up := func(config string) {
		t.Helper()
		b.project("config {\n" + config + "\n}\n" + noopApp)
		b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_SUCCEEDED)
	}
	look := func() ([]*configpb.Variable, *configpb.Policy) {
		tx := b.Store.Read()
		vars, _ := tx.EffectiveConfig(webRef(), b.deployments()[0].GetId())
		return vars, tx.ConfigPolicy("shop", "web")
	}

	up(`env = { COLOR = "blue" }
		file "/etc/app.conf" {
			content = "a = 1"
			mode    = "0640"
			owner   = "app"
		}
		reload = "next-start"`)
	vars, policy := look()
	file := &configpb.File{Path: "/etc/app.conf", Mode: 0o640, Owner: "app"}
	if len(vars) != 2 || vars[0].GetName() != "COLOR" || vars[0].GetFile() != nil || vars[1].GetName() != "ETC_APP_CONF" ||
		vars[1].GetScope().GetDeployment() != b.deployments()[0].GetId() || !proto.Equal(vars[1].GetFile(), file) {
		t.Errorf("variables are %v", vars)
	}
	if !proto.Equal(policy, &configpb.Policy{Reload: configpb.Reload_RELOAD_NEXT_START}) {
		t.Errorf("policy is %v", policy)
	}
	if strings.Join(order, " ") != "policy variables" {
		t.Errorf("the cluster got %v", order)
	}

	// Another name for the path, and no policy.
	up("file \"/etc/app.conf\" {\n  name = \"CONF\"\n  content = \"\"\n}")
	if vars, policy = look(); len(vars) != 1 || vars[0].GetName() != "CONF" || vars[0].GetFile().GetMode() != 0o600 ||
		policy.GetReload() != configpb.Reload_RELOAD_NEXT_START {
		t.Errorf("variables are %v, policy is %v", vars, policy)
	}

	up("reload = \"signal\"\nsignal = \"USR1\"\nmax_unavailable = \"50%\"")
	want := &configpb.Policy{Reload: configpb.Reload_RELOAD_SIGNAL, Signal: "USR1", MaxUnavailable: "50%"}
	if vars, policy = look(); len(vars) != 0 || !proto.Equal(policy, want) {
		t.Errorf("variables are %v, policy is %v", vars, policy)
	}
	up("max_unavailable = 3")
	if _, policy = look(); !proto.Equal(policy, &configpb.Policy{MaxUnavailable: "3"}) {
		t.Errorf("policy is %v", policy)
	}
	b.OnApply(nil)
	if vars, _ := b.Store.Read().EffectiveConfig(webRef(), b.deployments()[3].GetId()); len(vars) != 2 {
		t.Errorf("the first deployment has %v", vars)
	}
}

func TestBuildThatFailsChangesNoConfiguration(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.start(withBuilder(func(context.Context, *plugin.BuildRequest) error { return errors.New("no sources") }))
	b.project("config {\n  env = { COLOR = \"blue\" }\n  reload = \"next-start\"\n}\n" + testBuild + "deploy {\n  use \"noop\" {}\n}\n")
	b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	tx := b.Store.Read()
	if vars, policy := tx.ProjectVariables("shop"), tx.ConfigPolicy("shop", "web"); len(vars) != 0 || policy != nil {
		t.Errorf("variables are %v, policy is %v", vars, policy)
	}
}

func TestInvalidPolicyFailsJob(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("config {\n  reload = \"signal\"\n  signal = \"KILL\"\n}\n" + noopApp)
	b.start(nil)
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	if !strings.Contains(job.GetError(), "Invalid signal") {
		t.Errorf("job is %v", job)
	}
}
