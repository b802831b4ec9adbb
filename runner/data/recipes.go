package data

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/recipepb"
	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/recipe"
)

// ListRecipes returns the recipes of a checkpoint's apps, without their content.
func ListRecipes(ctx context.Context, j *job.Job, c *checkpointpb.Checkpoint) ([]*recipepb.Recipe, error) {
	answer, err := recipepb.NewRecipeServiceClient(j.Conn).List(ctx, &recipepb.ListRequest{CheckpointId: c.GetId()})
	if err != nil {
		return nil, fmt.Errorf("list the versions of the backup: %w", err)
	}
	return answer.GetRecipes(), nil
}

// OpenRecipe returns a recipe with its content, whose secrets the job hides from now on.
func OpenRecipe(ctx context.Context, j *job.Job, row *recipepb.Recipe) (recipe.Opened, error) {
	answer, err := recipepb.NewRecipeServiceClient(j.Conn).Open(ctx, &recipepb.OpenRequest{Id: row.GetId()})
	if err != nil {
		return recipe.Opened{}, fmt.Errorf("get the settings of the version: %w", err)
	}
	content, err := recipe.Decode(answer.GetContent())
	j.Log.Hide(slices.Collect(maps.Values(content.GetProject().GetSecrets()))...)
	return recipe.Opened{Recipe: row, Content: content}, err
}

// OpenRecipes returns the recipes of the checkpoint that the job restores, by app. With an error, it returns those that
// it could read. Without a checkpoint, it returns the recipes that serve.
func OpenRecipes(ctx context.Context, j *job.Job, c *checkpointpb.Checkpoint) (map[string]recipe.Opened, error) {
	rows, err := ListRecipes(ctx, j, c)
	if err != nil {
		return nil, err
	}
	opened := map[string]recipe.Opened{}
	isListed := map[string]bool{}
	var failures []error
	for _, row := range rows {
		app := row.GetApp().GetApp()
		isListed[app] = true
		r, err := OpenRecipe(ctx, j, row)
		if err != nil {
			failures = append(failures, fmt.Errorf("app %s: %w", app, err))
			continue
		}
		opened[app] = r
	}
	for _, app := range c.GetApps() {
		if !isListed[app.GetName()] {
			failures = append(failures, errs.New(errs.NotFound, "v%d of %s cannot start without the project's files: "+
				`deploy it with "waypoint up -workspace=%s"`, app.GetVersion(), app.GetName(), j.Spec.GetWorkspace()))
		}
	}
	return opened, errors.Join(failures...)
}

// RecipeContext keeps the runner's logins from an image that a limited token has named.
func RecipeContext(ctx context.Context, j *job.Job, r recipe.Opened) context.Context {
	forbidden := allowance.Forbidden(j.Registration.GetAllowances())
	if r.GetConfined() && slices.Contains(forbidden, allowance.RunnerUser) {
		return plugin.WithoutLogins(ctx, j.Spec.GetProject())
	}
	return ctx
}
