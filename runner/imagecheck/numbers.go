package imagecheck

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/runner/plugin/registry"
)

// This file deals with the versions behind tags such as "latest", and with the steps that versions promise nothing about.

// addNumbers adds the versions behind a tag without a number to its finding. Each build is looked up once, since that
// may count as a pull, and registries delete old builds.
func (c *Check) addNumbers(ctx context.Context, image *outdatedpb.Image, found *outdatedpb.Finding) {
	if _, own := registry.VersionOf(image.GetTag()); own != "" || found.GetError() != "" {
		return
	}

	ctx, query := c.query(ctx, image, image.GetTag())
	found.Numbers = map[string]string{}
	for _, digest := range []string{found.GetDigest(), found.GetNewestDigest()} {
		number, isKnown := image.GetFinding().GetNumbers()[digest]
		if !isKnown && digest != "" {
			var err error
			number, err = c.versions.NumberOf(ctx, query, digest)
			isKnown = err == nil
		}
		if isKnown {
			found.Numbers[digest] = number
		}
	}
}

// step returns the versions that a build leads from and to. Each is empty if it is not known.
func (c *Check) step(build *jobpb.Build) (from, to string) {
	image := c.Workspace.Image(build.GetApp())
	if build.GetImage() == image.GetTag() {
		return image.Number(image.GetDigest()), image.Number(build.GetDigest())
	}
	_, from = registry.VersionOf(image.GetTag())
	_, to = registry.VersionOf(build.GetImage())
	return from, to
}

// Describe names a build, and what it replaces.
func (c *Check) Describe(build *jobpb.Build) string {
	image := c.Workspace.Image(build.GetApp())
	from, to := c.step(build)
	switch text := fmt.Sprintf("%s (%.19s)", build.GetImage(), build.GetDigest()); {
	case build.GetImage() != image.GetTag():
		return text + " instead of " + c.Recipes[build.GetApp()].GetOrigin().GetName()
	case from != "" && to != "" && from != to:
		return outdatedpb.WithNumber(build.GetImage(), to) + " instead of " + from
	case to != "":
		return outdatedpb.WithNumber(build.GetImage(), fmt.Sprintf("%s, %.19s", to, build.GetDigest()))
	default:
		return text
	}
}

// MayBreak reports whether a build is the next minor version of a program at 0.x, for which that promises nothing. A user
// who updates a tag such as "latest" by hand, without -follow, gets what the tag has.
func (c *Check) MayBreak(build *jobpb.Build) bool {
	from, to := c.step(build)
	a, b := registry.Numbers(from), registry.Numbers(to)
	return c.keepsMajor(c.Workspace.Image(build.GetApp())) && len(a) > 1 && len(b) > 1 && a[0] == 0 && a[1] != b[1]
}

// keepsMajor reports whether the job is unattended, or has been promised that an image keeps its major version.
func (c *Check) keepsMajor(image *outdatedpb.Image) bool {
	return c.isWeekly || group{image}.follow(c.follow()) != outdatedpb.FollowNone
}

// whyKeepMajor says why the newest build of a tag such as "latest" is not taken, or returns "".
func (c *Check) whyKeepMajor(image *outdatedpb.Image) string {
	from, to := image.Number(image.GetDigest()), image.Number(image.GetFinding().GetNewestDigest())
	if from == "" || to == "" || registry.Numbers(from)[0] == registry.Numbers(to)[0] || !c.keepsMajor(image) {
		return ""
	}
	return fmt.Sprintf(`Its tag has moved from version %s to %s, %s. To take that, run "waypoint update -follow=none".`, from, to, kindOfStep(from, to))
}

// whyNotNewer names the highest version of an image if no setting of -follow leads there, or returns "".
func (c *Check) whyNotNewer(image *outdatedpb.Image) string {
	newer := image.GetFinding().GetNewerVersions()
	if len(newer) == 0 || (group{image}).follow(c.follow()) == outdatedpb.FollowNone {
		return ""
	}

	highest := newer[len(newer)-1]
	_, from := registry.VersionOf(image.GetTag())
	a, b := registry.Numbers(from), registry.Numbers(highest)
	if len(a) == 0 || len(b) == 0 || (a[0] == b[0] && !registry.HasMonth(image.GetTag(), highest)) {
		return ""
	}
	kind := kindOfStep(from, highest)
	if registry.HasMonth(image.GetTag(), highest) {
		kind = laterRelease
	}
	return fmt.Sprintf("Version %s is %s. To take that, change the tag in the project file.", highest, kind)
}

const laterRelease = "a later calendar release"

// kindOfStep words a change of the first number.
func kindOfStep(versions ...string) string {
	const firstYear = 2000
	if slices.ContainsFunc(versions, func(v string) bool { return registry.Numbers(v)[0] >= firstYear }) {
		return laterRelease
	}
	return "another major version"
}

// Parts splits builds into those that can be installed without each other. Apps stay together if their images share a
// repository's build, or a publisher and a version.
func (c *Check) Parts(builds []*jobpb.Build) (parts [][]*jobpb.Build) {
	at := map[string]int{}
	for _, build := range builds {
		key := build.GetDigest()
		if _, to := c.step(build); to != "" {
			key = registry.PublisherOf(build.GetImage()) + " " + to
		}
		if _, isKnown := at[key]; !isKnown {
			at[key] = len(parts)
			parts = append(parts, nil)
		}
		parts[at[key]] = append(parts[at[key]], build)
	}
	return parts
}
