package config_test

import (
	"strings"
	"testing"

	"waypoint/api/configpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/test/must"
)

func TestAPreviewGetsOnlyWhatIsMeantForIt(t *testing.T) {
	f, server, client := start(t)
	f.EmptyPreview("shop", 7)
	in := func(workspace string) *configpb.Scope {
		return &configpb.Scope{Project: "shop", App: "web", Workspace: workspace}
	}
	marked := func(scope *configpb.Scope, name, value string) *configpb.Change {
		return &configpb.Change{Scope: scope, Name: name, Value: value, Previews: true}
	}
	change := func(changes ...*configpb.Change) error {
		_, err := client.Set(t.Context(), &configpb.SetRequest{Changes: changes})
		return err
	}
	gets := func(workspace, want string) {
		t.Helper()
		answer, err := client.Get(t.Context(), &configpb.GetRequest{Scope: in(workspace), Effective: true})
		must.NoError(t, err)
		var got []string
		for _, v := range answer.GetVariables() {
			got = append(got, v.GetName()+"="+v.GetValue())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s gets %q, want %q", workspace, got, want)
		}
	}
	previews := in(configpb.AllPreviews)
	must.NoError(t, change(
		set(nil, "A", "live"), set(&configpb.Scope{Project: "shop"}, "B", "live"), set(web, "C", "live"),
		marked(nil, "D", "shared"), set(web, "D", "live"),
		marked(web, "E", "shared"), set(previews, "E", "test"),
		set(previews, "F", "test"), set(in("pr-7"), "F", "own"),
	))
	gets("pr-7", "D=shared E=test F=own")
	gets(configpb.AllPreviews, "D=shared E=test F=test")
	gets("pr-8", "A=live B=live C=live D=live E=shared") // The name alone makes no preview.

	_, token := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "pr-7"})
	for _, req := range []*configpb.GetRequest{{Scope: in("pr-7")}, {Scope: web, Exact: true}, {Scope: web, IncludeNarrower: true}} {
		answer, _ := configpb.NewConfigClient(server.Dial(token)).Get(t.Context(), req) // A refusal is as good.
		for _, v := range answer.GetVariables() {
			if v.GetName() < "D" {
				t.Errorf("the job of the preview learns of %v", v)
			}
		}
	}

	must.NoError(t, change(set(nil, "D", "rotated"), marked(web, "C", "live")))
	gets("pr-7", "C=live E=test F=own")
	if err := change(marked(in("staging"), "G", "x")); !errs.Is(errs.FromStatus(err), errs.Invalid) {
		t.Errorf("a mark in one workspace: %v", err)
	}
	if list := f.Store.Read().Workspaces("shop"); len(list) != 1 {
		t.Errorf("the workspaces are %v", list)
	}
}
