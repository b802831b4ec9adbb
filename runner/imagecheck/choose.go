package imagecheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/projectfile"
	"waypoint/runner/recipe"
)

// This file chooses what an update takes.

// Plan is what an update changes.
type Plan struct {
	Builds    []*jobpb.Build        // for apps
	Databases []*outdatedpb.Finding // of the database blocks that get their newest builds
	// Unknown says which apps are left out because their newest builds are not known. It is empty if there are none.
	Unknown string
}

// chooser makes a plan.
type chooser struct {
	*Check
	plan Plan
}

// Choose makes the plan for the job's update, and prints why images stay as they are. The step of a rehearsal gets the
// builds that it names.
func (c *Check) Choose(ctx context.Context) (*Plan, error) {
	ch := &chooser{Check: c}
	ch.plan.Builds = c.job.Spec.GetBuilds()
	if len(ch.plan.Builds) == 0 {
		ch.choose(ctx)
	}
	for _, build := range ch.plan.Builds {
		if err := checkHasTasks(c.Recipes, build.GetApp()); err != nil {
			return nil, err
		}
	}
	return &ch.plan, nil
}

func (c *chooser) choose(ctx context.Context) {
	for _, g := range groupsOf(c.Workspace.GetImages()) {
		c.chooseVersion(g)
	}
	var unknown []string
	for _, image := range c.Workspace.GetImages() {
		found := image.GetFinding()
		if c.plan.Build(image.GetName()) != nil || image.GetState() == outdatedpb.State_STATE_CURRENT {
			continue
		}
		if image.GetState() == outdatedpb.State_STATE_UNKNOWN && !image.GetDatabase() {
			why := cmp.Or(found.GetError(), image.GetNote())
			unknown = append(unknown, fmt.Sprintf("the newest build of %s is unknown: %s", image.GetName(), why))
		}
		switch why := c.whyStay(ctx, image); {
		case why != "":
			c.keep(image, why)
		case image.GetDatabase():
			c.plan.Databases = append(c.plan.Databases, found)
		default:
			c.plan.Builds = append(c.plan.Builds, &jobpb.Build{App: image.GetName(), Image: image.GetTag(), Digest: found.GetNewestDigest()})
		}
	}
	c.plan.Unknown = strings.Join(unknown, "; ")
}

// keep says why an image stays as it is. The message about a weekly update repeats that from the stage.
func (c *chooser) keep(image *outdatedpb.Image, why string) {
	c.job.Printf("%s stays as it is. %s\n", image.GetName(), why)
	if c.isWeekly && image.FollowsTag() {
		c.job.UpdateStage(jobpb.KeepStage, image.GetName(), jobpb.StageState_STAGE_STATE_SKIPPED, why)
	}
}

// chooseVersion moves a group to the highest followed version that all of its apps may take.
func (c *chooser) chooseVersion(g group) {
	why := ""
	for _, candidate := range g[0].GetFinding().GetFollowed() {
		builds, whyNot := c.buildsOf(g, candidate.GetNumber())
		if whyNot == "" {
			c.plan.Builds = append(c.plan.Builds, builds...)
			if rest := c.whyNotNewer(g[0]); rest != "" {
				c.job.Printf("%s goes no further than %s. %s\n", g[0].GetName(), candidate.GetNumber(), rest)
			}
			return
		}
		why = cmp.Or(why, whyNot)
	}
	for _, image := range g {
		if why := cmp.Or(why, c.whyNotNewer(image)); why != "" && image.GetState() == outdatedpb.State_STATE_CURRENT {
			c.keep(image, why)
		}
	}
}

// buildsOf returns the builds of one version for all apps of a group, or says why they do not take it.
func (c *chooser) buildsOf(g group, number string) (builds []*jobpb.Build, whyNot string) {
	for _, image := range g {
		version := image.GetFinding().Version(number)
		if version == nil || image.Failure() != "" {
			return nil, fmt.Sprintf("It is not known whether %s has version %s.", image.GetName(), number)
		}
		wasTried := slices.Contains(image.GetTried(), version.GetDigest())
		if why := c.whyWait("Version "+number, version.GetFirstSeenAt(), func() bool { return wasTried }); why != "" {
			return nil, why
		}
		builds = append(builds, &jobpb.Build{App: image.GetName(), Image: version.GetImage(), Digest: version.GetDigest()})
	}
	return builds, ""
}

// whyStay says why an image that is not up to date does not get the newest build of its tag, or returns "".
func (c *chooser) whyStay(ctx context.Context, image *outdatedpb.Image) string {
	switch spec := c.job.Spec; {
	case image.GetState() != outdatedpb.State_STATE_OUTDATED:
		return cmp.Or(image.GetFinding().GetError(), image.GetNote())
	case image.GetDatabase() && (c.isWeekly || spec.GetRehearsal() || spec.OnlyRehearses()):
		return `Only a plain "waypoint update" gives a database its newest build.`
	}
	wasTried := func() bool { return image.WasTried() || c.repeatsBuild(ctx, image) }
	return cmp.Or(c.whyKeepMajor(image), c.whyWait("Its newest build", image.GetFirstSeenAt(), wasTried))
}

// whyWait says why a weekly update leaves out a build, or returns "". The subject names that build.
func (c *chooser) whyWait(subject string, firstSeenAt *timestamppb.Timestamp, wasTried func() bool) string {
	window := c.Workspace.GetWindow()
	minAge := window.GetMinAge().AsDuration()
	age := c.Workspace.GetCheckedAt().AsTime().Sub(firstSeenAt.AsTime())
	switch {
	case !c.isWeekly:
		return ""
	case window == nil:
		return "The weekly update has been turned off."
	case age < minAge:
		return fmt.Sprintf("%s is known for %s, and must be for %s.", subject, amount.Span(age), amount.Span(minAge))
	case wasTried():
		return subject + ` has failed or was rolled back: "waypoint update" tries it again.`
	}
	return ""
}

// repeatsBuild reports whether the newest digest is a new index with a build that was tried after the serving one.
func (c *chooser) repeatsBuild(ctx context.Context, image *outdatedpb.Image) bool {
	ctx, query := c.query(ctx, image, image.GetTag())
	later := image.GetTried()[slices.Index(image.GetTried(), image.GetDigest())+1:]
	return slices.ContainsFunc(later, func(tried string) bool {
		return c.lookup.SameBuild(ctx, query, tried, image.GetFinding().GetNewestDigest())
	})
}

// checkHasTasks refuses to update an app without the tasks that migrate its data. A restored workspace has run none of
// its tasks, and so lacks their recipes.
func checkHasTasks(recipes map[string]recipe.Opened, app string) error {
	r, isKnown := recipes[app]
	if !isKnown {
		return errs.New(errs.Conflict, "nothing was changed, because %s no longer serves: try again", app)
	}
	for _, d := range r.Content.GetDependencies() {
		_, isKnown := recipes[d.GetApp()]
		if !isKnown && d.GetCondition() == string(projectfile.Completed) {
			return errs.New(errs.Conflict, "nothing was changed, because %s depends on the task %s, "+
				`which has not run in this workspace: run "waypoint up" once`, app, d.GetApp())
		}
	}
	return nil
}

// Build returns the build for an app, or nil.
func (p *Plan) Build(app string) *jobpb.Build {
	for _, build := range p.Builds {
		if build.GetApp() == app {
			return build
		}
	}
	return nil
}
