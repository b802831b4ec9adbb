package config_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/config"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func start(t *testing.T) (*rpctest.Fixture, *rpctest.Server, configpb.ConfigClient) {
	f := rpctest.New(t)
	server := f.Serve(config.New(config.Config{State: f.State(), Sealer: f.Keyring}))
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	return f, server, configpb.NewConfigClient(server.Dial(f.User))
}

func set(scope *configpb.Scope, name, value string) *configpb.Change {
	return &configpb.Change{Scope: scope, Name: name, Value: value}
}

var web = &configpb.Scope{Project: "shop", App: "web"}

func TestValuesAreSealedInTheStateAndOpenForUsers(t *testing.T) {
	f, server, client := start(t)
	var command []byte
	f.OnApply(func(c *commandpb.Command) error { command, _ = proto.Marshal(c); return nil })
	answer, err := client.Set(t.Context(), &configpb.SetRequest{Changes: []*configpb.Change{set(web, "PASSWORD", "hunter2")}})
	must.NoError(t, err)
	if v := answer.GetVariables()[0]; v.GetVersion() != 1 || v.GetValue() != "" || len(v.GetSealed()) > 0 {
		t.Errorf("set answered %v", v)
	}
	if bytes.Contains(command, []byte("hunter2")) {
		t.Error("the command holds the value in the clear")
	}
	got, err := client.Get(t.Context(), &configpb.GetRequest{Scope: web})
	if err != nil || len(got.GetVariables()) != 1 || got.GetVariables()[0].GetValue() != "hunter2" || len(got.GetVariables()[0].GetSealed()) > 0 {
		t.Errorf("a user gets %v %v", got, err)
	}
	got, err = client.ListNames(t.Context(), &configpb.GetRequest{Scope: web})
	if err != nil || len(got.GetVariables()) != 1 || got.GetVariables()[0].GetVersion() != 1 || got.GetVariables()[0].GetValue() != "" {
		t.Errorf("the names are %v %v", got, err)
	}
	_, text := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop"})
	got, err = configpb.NewConfigClient(server.Dial(text)).Get(t.Context(), &configpb.GetRequest{Scope: web})
	if err != nil || len(got.GetVariables()) != 1 || got.GetVariables()[0].GetValue() != "" {
		t.Errorf("a job gets %v %v", got, err)
	}
}

func TestRetrySealsToTheSameCommand(t *testing.T) {
	_, _, client := start(t)
	ctx := rpctest.WithRequestID(t.Context(), ids.New())
	req := &configpb.SetRequest{Changes: []*configpb.Change{set(web, "A", "1"), set(nil, "B", "1")}}
	for range 2 {
		answer, err := client.Set(ctx, req)
		if err != nil || len(answer.GetVariables()) != 2 || answer.GetVariables()[0].GetVersion() != 1 {
			t.Fatalf("%v %v", answer, err)
		}
	}
	req.Changes[0].Value = "2"
	_, err := client.Set(ctx, req)
	rpctest.WantError(t, err, errs.Conflict, "request")
}

// values returns the variables that a request gets, as NAME=value.
func values(t *testing.T, client configpb.ConfigClient, req *configpb.GetRequest) string {
	t.Helper()
	answer, err := client.Get(t.Context(), req)
	must.NoError(t, err)
	var list []string
	for _, v := range answer.GetVariables() {
		list = append(list, v.GetName()+"="+v.GetValue())
	}
	return strings.Join(list, " ")
}

func TestNarrowerScopesWin(t *testing.T) {
	_, _, client := start(t)
	ctx := t.Context()
	narrow := &configpb.Scope{Project: "shop", App: "web", Workspace: "default"}
	_, err := client.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{
		set(nil, "WHO", "all"), set(&configpb.Scope{Project: "shop"}, "WHO", "shop"), set(narrow, "WHO", "web"), set(nil, "ONLY", "all"),
	}})
	must.NoError(t, err)
	for want, req := range map[string]*configpb.GetRequest{
		"ONLY=all WHO=web":          {Scope: web, Effective: true},
		"ONLY=all WHO=shop":         {Scope: &configpb.Scope{Project: "shop", App: "web", Workspace: "beta"}, Effective: true},
		"ONLY=all WHO=all WHO=shop": {Scope: web},
		"WHO=shop":                  {Scope: &configpb.Scope{Project: "shop"}, Exact: true},
		"WHO=all WHO=shop WHO=web":  {Scope: narrow, Name: "WHO"},
		"ONLY=all WHO=all":          {},

		"ONLY=all WHO=all WHO=shop WHO=web": {Scope: &configpb.Scope{Project: "shop"}, IncludeNarrower: true},
	} {
		if got := values(t, client, req); got != want {
			t.Errorf("%v: got %q, want %q", req, got, want)
		}
	}
}

func TestCompareAndSetByVersion(t *testing.T) {
	_, _, client := start(t)
	ctx := t.Context()
	absent := set(web, "A", "1")
	absent.IfVersion = proto.Uint64(0)
	if _, err := client.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{absent}}); err != nil {
		t.Fatal(err)
	}
	_, err := client.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{set(web, "B", "1"), absent}})
	rpctest.WantError(t, err, errs.Conflict, "A")
	got, err := client.Get(ctx, &configpb.GetRequest{Scope: web})
	if err != nil || len(got.GetVariables()) != 1 {
		t.Errorf("a refused request left %v %v", got, err)
	}
	gone := &configpb.Change{Scope: web, Name: "A", Delete: true, IfVersion: proto.Uint64(1)}
	answer, err := client.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{gone}})
	if err != nil || len(answer.GetVariables()) != 0 {
		t.Errorf("delete: %v %v", answer, err)
	}
}

func TestEffectiveConfigurationIsThatOfADeployment(t *testing.T) {
	f, _, client := start(t)
	ref := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	deploy := func(value string) (scope *configpb.Scope) {
		t.Helper()
		scope = state.DeploymentScope(ref, ids.New())
		f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
			Deployment: &deploymentpb.Deployment{Id: scope.GetDeployment(), App: ref},
		}})
		_, err := client.Set(t.Context(), &configpb.SetRequest{Changes: []*configpb.Change{set(scope, "FILE", value), set(scope, "BOTH", value)}})
		must.NoError(t, err)
		f.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: scope.GetDeployment()}})
		return scope
	}
	first, second := deploy("one"), deploy("two")
	release := ids.New()
	f.Do(&commandpb.Command_ReleaseCreate{ReleaseCreate: &commandpb.ReleaseCreate{
		Release: &deploymentpb.Release{Id: release, App: ref, DeploymentId: first.GetDeployment()},
	}})
	f.Do(&commandpb.Command_ReleaseFinish{ReleaseFinish: &commandpb.ReleaseFinish{Id: release}})
	if _, err := client.Set(t.Context(), one(set(web, "BOTH", "set"))); err != nil {
		t.Fatal(err)
	}
	serving := &configpb.Scope{Project: "shop", App: "web", Workspace: "default"}
	for _, c := range []struct {
		scope     *configpb.Scope
		effective bool
		want      string
	}{
		{web, true, "BOTH=set FILE=one"},
		{second, true, "BOTH=set FILE=two"},
		{serving, false, "BOTH=one BOTH=set FILE=one"},
		{web, false, "BOTH=set"},
	} {
		if got := values(t, client, &configpb.GetRequest{Scope: c.scope, Effective: c.effective}); got != c.want {
			t.Errorf("%v, effective %v: got %q, want %q", c.scope, c.effective, got, c.want)
		}
	}
}

func TestBadChangesAreRefused(t *testing.T) {
	_, _, client := start(t)
	large := strings.Repeat("x", 64<<10)
	for name, c := range map[string]struct {
		req  *configpb.SetRequest
		kind errs.Kind
		word string
	}{
		"nothing":    {&configpb.SetRequest{}, errs.Invalid, "nothing"},
		"name":       {one(set(web, "-A", "")), errs.Invalid, "variable name"},
		"equals":     {one(set(web, "A=B", "")), errs.Invalid, "variable name"},
		"empty name": {one(set(web, "", "")), errs.Invalid, "variable name"},
		"NUL":        {one(set(web, "A", "a\x00b")), errs.Invalid, "NUL"},
		"too large":  {one(set(web, "A", large+"x")), errs.Exhausted, "65536"},
		"together": {&configpb.SetRequest{Changes: []*configpb.Change{
			set(web, "A", large), set(web, "B", large), set(web, "C", large), set(web, "D", large), set(web, "E", "x")}}, errs.Exhausted, "fewer"},
		"twice":            {&configpb.SetRequest{Changes: []*configpb.Change{set(web, "A", "1"), set(web, "A", "2")}}, errs.Invalid, "twice"},
		"app alone":        {one(set(&configpb.Scope{App: "web"}, "A", "1")), errs.Invalid, "project"},
		"bad project":      {one(set(&configpb.Scope{Project: "a/b"}, "A", "1")), errs.Invalid, "project name"},
		"sealed":           {one(&configpb.Change{Scope: web, Name: "A", Sealed: []byte("x")}), errs.Invalid, "sealed"},
		"delete and set":   {one(&configpb.Change{Scope: web, Name: "A", Value: "x", Delete: true}), errs.Invalid, "deleted"},
		"deployment alone": {one(set(&configpb.Scope{Project: "shop", App: "web", Deployment: "d"}, "A", "1")), errs.Invalid, "workspace"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := client.Set(t.Context(), c.req)
			rpctest.WantError(t, err, c.kind, c.word)
		})
	}
	if _, err := client.Set(t.Context(), one(set(web, "A", large))); err != nil {
		t.Errorf("the largest value allowed: %v", err)
	}
}

func one(change *configpb.Change) *configpb.SetRequest {
	return &configpb.SetRequest{Changes: []*configpb.Change{change}}
}

func TestBadQuestionsAreRefused(t *testing.T) {
	_, _, client := start(t)
	for word, req := range map[string]*configpb.GetRequest{
		"exclude":       {Scope: web, Effective: true, Exact: true},
		"one app":       {Effective: true},
		"variable name": {Name: "a b"},
		"app name":      {Scope: &configpb.Scope{Project: "shop", App: "a b"}},
	} {
		_, err := client.Get(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid, word)
	}
}

func TestValueThatCannotBeOpenedIsAnInternalError(t *testing.T) {
	f, _, client := start(t)
	f.Do(&commandpb.Command_ConfigSet{ConfigSet: &commandpb.ConfigSet{Changes: []*configpb.Change{
		{Scope: web, Name: "A", Sealed: []byte("damaged")},
	}}})
	_, err := client.Get(t.Context(), &configpb.GetRequest{Scope: web})
	rpctest.WantError(t, err, errs.Internal, "log of node")
}
