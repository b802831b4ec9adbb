package runner

import (
	"context"
	"fmt"

	"waypoint/api/outdatedpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
	"waypoint/runner/engine"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/recipe"
)

// maxFindingError is how many bytes of an error a finding has.
const maxFindingError = 1000

// imageCheck asks registries about the images that serve in the job's workspace, and records their answers.
type imageCheck struct {
	*operation
	api       outdatedpb.OutdatedServiceClient
	lookup    *registry.Lookup
	recipes   map[string]recipe.Opened // those that serve, by app
	workspace *outdatedpb.Workspace    // has the new findings once run has returned
}

func newImageCheck(o *operation) *imageCheck {
	return &imageCheck{
		operation: o,
		api:       outdatedpb.NewOutdatedServiceClient(o.Conn),
		lookup:    &registry.Lookup{Engine: engine.Images{}},
	}
}

// run does not fail if a registry does: the findings say that.
func (c *imageCheck) run(ctx context.Context) error {
	return c.Stage("ask registries", "", func() (_ string, err error) {
		if err := c.load(ctx); err != nil {
			return "", err
		}
		c.recipes, err = openRecipes(ctx, c.operation, nil)
		if err != nil {
			return "", err
		}
		var findings []*outdatedpb.Finding
		for _, image := range c.workspace.GetImages() {
			// A recipe that has been released meanwhile may have the login to another registry.
			isSame := image.GetDatabase() || image.GetTag() == c.recipes[image.GetName()].GetOrigin().GetName()
			if image.FollowsTag() && isSame {
				findings = append(findings, c.find(ctx, image))
			}
		}
		if _, err := c.api.Report(ctx, &outdatedpb.ReportRequest{Fence: c.Fence, Findings: findings}); err != nil {
			return "", fmt.Errorf("record the answers: %w", err)
		}
		return amount.Count(len(findings), "image"), c.load(ctx)
	})
}

func (c *imageCheck) load(ctx context.Context) error {
	answer, err := c.api.List(ctx, &outdatedpb.ListRequest{Project: c.Spec.GetProject(), Workspace: c.Spec.GetWorkspace()})
	if err != nil {
		return fmt.Errorf("list the images: %w", err)
	}
	if len(answer.GetWorkspaces()) == 0 {
		return errs.New(errs.NotFound, `nothing serves in workspace %s: run "waypoint up" first`, c.Spec.GetWorkspace())
	}
	c.workspace = answer.GetWorkspaces()[0]
	return nil
}

// query says how to ask about an image.
func (c *imageCheck) query(ctx context.Context, image *outdatedpb.Image) (context.Context, registry.Query) {
	r := c.recipes[image.GetName()]
	ctx = recipeContext(ctx, c.operation, r)
	return ctx, registry.Query{Image: image.GetTag(), Login: r.Login(), Values: r.ArtifactValues()}
}

func (c *imageCheck) find(ctx context.Context, image *outdatedpb.Image) *outdatedpb.Finding {
	ctx, query := c.query(ctx, image)
	found := &outdatedpb.Finding{Name: image.GetName(), Tag: image.GetTag(), Digest: image.GetDigest()}
	newest, err := c.lookup.Digest(ctx, query)
	if err != nil {
		found.Error = shorten.Line(c.Log.ErrorText(err), maxFindingError)
		return found
	}
	found.NewestDigest = newest
	if c.Spec.UpdatesImages() && image.GetDigest() != "" && image.GetDigest() != newest {
		found.SameBuild = c.lookup.SameBuild(ctx, query, image.GetDigest(), newest)
	}
	found.NewerVersions, err = c.lookup.NewerVersions(ctx, query)
	found.VersionsError = shorten.Line(c.Log.ErrorText(err), maxFindingError)
	return found
}
