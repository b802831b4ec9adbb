package imagecheck

import (
	"testing"

	"waypoint/api/recipepb"
	"waypoint/errs"
	"waypoint/runner/projectfile"
	"waypoint/runner/recipe"
	"waypoint/test/must"
)

func TestAnUpdateNeedsTheRecipesOfItsTasks(t *testing.T) {
	migration := &recipepb.Dependency{App: "migrate", Condition: string(projectfile.Completed)}
	recipes := map[string]recipe.Opened{
		"web": {Content: &recipepb.Content{Dependencies: []*recipepb.Dependency{migration}}},
	}
	if err := checkHasTasks(recipes, "web"); !errs.Is(err, errs.Conflict) {
		t.Errorf("without the recipe of the task, the error is %v", err)
	}
	recipes["migrate"] = recipe.Opened{}
	must.NoError(t, checkHasTasks(recipes, "web"))
}
