package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/outdatedpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/clock"
	"waypoint/internal/shorten"
	"waypoint/runner/engine"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/plugin/registry"
	"waypoint/runner/recipe"
	"waypoint/runner/tags"
)

const (
	// maxFindingError is how many bytes of an error a finding has.
	maxFindingError = 1000
	// versionsLast is how long updates take over the newer versions from an earlier check. It bridges two daily checks.
	versionsLast = 36 * time.Hour
)

// imageCheck asks registries about the images that serve in the job's workspace, and records their answers.
type imageCheck struct {
	*operation
	api       outdatedpb.OutdatedServiceClient
	lookup    *registry.Lookup         // for builds
	versions  *registry.Lookup         // for newer versions, whose rate limit must not end the questions about builds
	recipes   map[string]recipe.Opened // those that serve, by app
	workspace *outdatedpb.Workspace    // has the new findings once run has returned
}

func newImageCheck(o *operation) *imageCheck {
	return &imageCheck{
		operation: o,
		api:       outdatedpb.NewOutdatedServiceClient(o.Conn),
		lookup:    &registry.Lookup{Engine: engine.Images{}},
		versions:  &registry.Lookup{Engine: engine.Images{}},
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
				findings = append(findings, c.findBuild(ctx, image))
			}
		}
		// The versions come last, because they take most of the requests that a registry allows.
		for _, found := range findings {
			c.addVersions(ctx, found)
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

func (c *imageCheck) findBuild(ctx context.Context, image *outdatedpb.Image) *outdatedpb.Finding {
	ctx, query := c.query(ctx, image)
	found := &outdatedpb.Finding{Name: image.GetName(), Tag: image.GetTag(), Digest: image.GetDigest()}
	found.Caveat = c.caveat(image)
	newest, err := c.lookup.Digest(ctx, query)
	if err != nil {
		found.Error = shorten.Line(c.Log.ErrorText(err), maxFindingError)
		return found
	}
	found.NewestDigest = newest
	if c.Spec.UpdatesImages() && image.GetDigest() != "" && image.GetDigest() != newest {
		found.SameBuild = c.lookup.SameBuild(ctx, query, image.GetDigest(), newest)
	}
	return found
}

// addVersions adds the newer versions to a finding. An update does not need them, so it takes recent ones as they are.
func (c *imageCheck) addVersions(ctx context.Context, found *outdatedpb.Finding) {
	if found.GetError() != "" {
		return
	}
	image := c.workspace.Image(found.GetName())
	earlier := image.GetFinding()
	isRecent := clock.Now().Sub(earlier.GetVersionsCheckedAt().AsTime()) < versionsLast
	if c.Spec.UpdatesImages() && isRecent {
		found.NewerVersions = earlier.GetNewerVersions()
		found.VersionsError = earlier.GetVersionsError()
		found.VersionsCheckedAt = earlier.GetVersionsCheckedAt()
		return
	}
	var known []string
	if earlier.GetVersionsCheckedAt() != nil { // Release 0.4 has not looked at the dates of images.
		known = earlier.GetNewerVersions()
	}
	ctx, query := c.query(ctx, image)
	newer, err := c.versions.NewerVersions(ctx, query, known...)
	found.NewerVersions = newer
	found.VersionsError = shorten.Line(c.Log.ErrorText(err), maxFindingError)
	found.VersionsCheckedAt = timestamppb.New(clock.Now())
}

// caveat says why an app may be old although its registry has nothing newer, or returns "".
func (c *imageCheck) caveat(image *outdatedpb.Image) string {
	if registry.NamesOnlyCommit(image.GetTag()) {
		return "Its tag names a commit, and such tags cannot be compared. Look for a later one in the registry."
	}
	return programInVolume(c.recipes[image.GetName()])
}

// programInVolume is tags.ProgramInVolume for the app of a recipe.
func programInVolume(r recipe.Opened) string {
	var body docker.Body
	if err := json.Unmarshal(r.Content.GetBody(), &body); err != nil {
		return "" // A database has no recipe.
	}
	return tags.ProgramInVolume(r.GetOrigin().GetName(), slices.Concat(body.Volumes, body.ExternalVolumes, body.Binds))
}
