package prepare

import (
	"fmt"
	"testing"

	"waypoint/api/configpb"
)

func TestImportIsComparedWithWhatTheAppsGet(t *testing.T) {
	project := &configpb.Scope{Project: "shop"}
	app := &configpb.Scope{Project: "shop", App: "web"}
	file := &configpb.Scope{Project: "shop", App: "web", Workspace: "default", Deployment: "d1"}
	variables := []*configpb.Variable{
		{Name: "BLOCK", Scope: file},
		{Name: "REPLACED", Scope: file}, {Name: "REPLACED", Scope: app, Value: "new"},
		{Name: "WIDE", Scope: project, Value: "old"},
	}

	for scope, want := range map[*configpb.Scope]string{
		app:     "added [NEW], changed [BLOCK COMPOSE WIDE], unchanged [REPLACED], overrides [BLOCK COMPOSE], shadowed []",
		project: "added [BLOCK NEW REPLACED], changed [COMPOSE WIDE], unchanged [], overrides [COMPOSE], shadowed [BLOCK REPLACED]",
	} {
		r := NewEnvImport()
		for _, name := range []string{"BLOCK", "COMPOSE", "NEW", "REPLACED", "WIDE"} {
			r.Set(name, "new")
		}
		r.CompareWith(&Surroundings{scope: scope, variables: variables, static: []string{"COMPOSE"}}, false)

		got := fmt.Sprintf("added %v, changed %v, unchanged %v, overrides %v, shadowed %v", r.Added, r.Changed, r.Unchanged, r.Overrides, r.Shadowed)
		if got != want {
			t.Errorf("for %v:\n got %s\nwant %s", scope, got, want)
		}
	}
}
