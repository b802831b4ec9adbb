// Package imagecheck asks registries about the images that serve in a job's workspace, records their answers, and chooses
// the builds that an update takes.
//
// It must not know how images are pulled or deployed.
package imagecheck

import (
	"cmp"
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
	"waypoint/runner/data"
	"waypoint/runner/engine"
	"waypoint/runner/job"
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

// Check is what is known about the images of a job's workspace.
type Check struct {
	Recipes   map[string]recipe.Opened // those that serve, by app
	Workspace *outdatedpb.Workspace

	job      *job.Job
	isWeekly bool
	api      outdatedpb.OutdatedServiceClient
	lookup   *registry.Lookup // for builds
	versions *registry.Lookup // for newer versions, whose rate limit must not end the questions about builds
}

// Run checks the images in a stage. It does not fail if a registry does: the findings say that. A job that names its
// builds asks no registry.
func Run(ctx context.Context, j *job.Job, isWeekly bool) (*Check, error) {
	c := &Check{
		job:      j,
		isWeekly: isWeekly,
		api:      outdatedpb.NewOutdatedServiceClient(j.Conn),
		lookup:   &registry.Lookup{Engine: engine.Images{}},
		versions: &registry.Lookup{Engine: engine.Images{}},
	}
	if len(j.Spec.GetBuilds()) > 0 {
		return c, c.open(ctx)
	}
	return c, j.Stage("ask registries", "", func() (string, error) {
		if err := c.open(ctx); err != nil {
			return "", err
		}
		findings := c.ask(ctx)
		if _, err := c.api.Report(ctx, &outdatedpb.ReportRequest{Fence: j.Fence, Findings: findings}); err != nil {
			return "", fmt.Errorf("record the answers: %w", err)
		}
		return amount.Count(len(findings), "image"), c.load(ctx)
	})
}

func (c *Check) open(ctx context.Context) (err error) {
	if err := c.load(ctx); err != nil {
		return err
	}
	c.Recipes, err = data.OpenRecipes(ctx, c.job, nil)
	return err
}

func (c *Check) load(ctx context.Context) error {
	spec := c.job.Spec
	answer, err := c.api.List(ctx, &outdatedpb.ListRequest{Project: spec.GetProject(), Workspace: spec.GetWorkspace()})
	if err != nil {
		return fmt.Errorf("list the images: %w", err)
	}
	if len(answer.GetWorkspaces()) == 0 {
		return errs.New(errs.NotFound, `nothing serves in workspace %s: run "waypoint up" first`, spec.GetWorkspace())
	}
	c.Workspace = answer.GetWorkspaces()[0]
	return nil
}

func (c *Check) ask(ctx context.Context) (findings []*outdatedpb.Finding) {
	var asked []*outdatedpb.Image
	for _, image := range c.Workspace.GetImages() {
		// A recipe that has been released meanwhile may have the login to another registry.
		isSame := image.GetDatabase() || image.GetTag() == c.Recipes[image.GetName()].GetOrigin().GetName()
		if image.FollowsTag() && isSame {
			asked = append(asked, image)
			findings = append(findings, c.findBuild(ctx, image))
		}
	}
	// The versions come last, because they take most of the requests that a registry allows.
	for _, g := range groupsOf(asked) {
		followed, err := c.findFollowed(ctx, g)
		for _, image := range g {
			found := findings[slices.Index(asked, image)]
			found.Followed = followed[image.GetName()]
			if err != nil {
				found.Followed = image.GetFinding().GetFollowed() // They keep their age.
				found.VersionsError = c.describe(err)
			}
		}
	}
	for i, found := range findings {
		c.addNumbers(ctx, asked[i], found)
		c.addVersions(ctx, asked[i], found)
	}
	for _, image := range c.Workspace.GetImages() {
		if found := c.findBase(ctx, image); found != nil {
			findings = append(findings, found)
		}
	}
	return findings
}

func (c *Check) describe(err error) string {
	return shorten.Line(c.job.Log.ErrorText(err), maxFindingError)
}

// query says how to ask about a tag for an image of the workspace.
func (c *Check) query(ctx context.Context, image *outdatedpb.Image, tag string) (context.Context, registry.Query) {
	r := c.Recipes[image.GetName()]
	return data.RecipeContext(ctx, c.job, r), registry.Query{Image: tag, Login: r.Login(), Values: r.ArtifactValues()}
}

func (c *Check) findBuild(ctx context.Context, image *outdatedpb.Image) *outdatedpb.Finding {
	ctx, query := c.query(ctx, image, image.GetTag())
	found := &outdatedpb.Finding{Name: image.GetName(), Tag: image.GetTag(), Digest: image.GetDigest()}
	found.Caveat = c.caveat(image)
	newest, err := c.lookup.Digest(ctx, query)
	if err != nil {
		found.Error = c.describe(err)
		return found
	}
	found.NewestDigest = newest
	if !c.job.Spec.ChecksImages() && found.HasNewerBuild() {
		found.SameBuild = c.lookup.SameBuild(ctx, query, image.GetDigest(), newest)
	}
	return found
}

// findBase returns the finding about one base of an image that the project builds, if possible an outdated one. It returns
// nil if no registry has answered, because the login of a build is not kept.
func (c *Check) findBase(ctx context.Context, image *outdatedpb.Image) (chosen *outdatedpb.Finding) {
	if image.FollowsTag() || !c.job.Spec.ChecksImages() {
		return nil
	}
	ctx = data.RecipeContext(ctx, c.job, c.Recipes[image.GetName()])
	for _, base := range image.GetBases() {
		newest, err := c.lookup.Digest(ctx, registry.Query{Image: base.GetName()})
		if err != nil {
			c.job.Printf("It is not known whether the base of %s is up to date: %s\n", image.GetName(), c.describe(err))
			continue
		}
		found := &outdatedpb.Finding{Name: image.GetName(), Tag: base.GetName(), Digest: base.GetDigest(), NewestDigest: newest}
		wasOutdated := image.HasNewerBase() && image.GetFinding().GetTag() == base.GetName() // It keeps its age.
		if chosen == nil || (found.HasNewerBuild() && (wasOutdated || !chosen.HasNewerBuild())) {
			chosen = found
		}
	}
	return chosen
}

// addVersions adds the newer versions to a finding. An update does not need them, so it takes recent ones as they are.
func (c *Check) addVersions(ctx context.Context, image *outdatedpb.Image, found *outdatedpb.Finding) {
	if found.GetError() != "" {
		return
	}
	earlier := image.GetFinding()
	found.HasSuccessor = earlier.GetHasSuccessor()
	isRecent := clock.Now().Sub(earlier.GetVersionsCheckedAt().AsTime()) < versionsLast
	if !c.job.Spec.ChecksImages() && isRecent && len(found.GetFollowed()) == 0 {
		found.NewerVersions = earlier.GetNewerVersions()
		found.VersionsError = cmp.Or(found.GetVersionsError(), earlier.GetVersionsError())
		found.VersionsCheckedAt = earlier.GetVersionsCheckedAt()
		return
	}
	var known []string
	if earlier.GetVersionsCheckedAt() != nil { // Release 0.4 has not looked at the dates of images.
		known = earlier.GetNewerVersions()
	}
	queryCtx, query := c.query(ctx, image, image.GetTag())
	newer, err := c.versions.NewerVersions(queryCtx, query, known...)
	found.NewerVersions = newer
	found.VersionsError = cmp.Or(found.GetVersionsError(), c.describe(err))
	found.VersionsCheckedAt = timestamppb.New(clock.Now())
	if err == nil {
		successors, _ := c.successors(ctx, image, outdatedpb.FollowMinor) // The lookup has the list of tags by now.
		found.HasSuccessor = len(newer) > 0 && len(successors) > 0
	}
}

// PrintCaveats names the apps that an update cannot bring up to date.
func (c *Check) PrintCaveats() {
	for _, image := range c.Workspace.GetImages() {
		if caveat := c.caveat(image); caveat != "" && image.FollowsTag() && !c.job.Spec.IsStep() {
			c.job.Printf("Check %s by hand. %s\n", image.GetName(), caveat)
		}
	}
}

// caveat says why an app may be old although its registry has nothing newer, or returns "".
func (c *Check) caveat(image *outdatedpb.Image) string {
	if registry.NamesOnlyCommit(image.GetTag()) {
		return "Its tag names a commit, and such tags cannot be compared. Look for a later one in the registry."
	}
	return ProgramInVolume(c.Recipes[image.GetName()])
}

// ProgramInVolume is tags.ProgramInVolume for the app of a recipe.
func ProgramInVolume(r recipe.Opened) string {
	var body docker.Body
	if err := json.Unmarshal(r.Content.GetBody(), &body); err != nil {
		return "" // A database has no recipe.
	}
	return tags.ProgramInVolume(r.GetOrigin().GetName(), slices.Concat(body.Volumes, body.ExternalVolumes, body.Binds))
}
