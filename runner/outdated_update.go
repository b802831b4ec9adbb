package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/outdatedpb"
	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/amount"
	"waypoint/runner/databases"
	"waypoint/runner/plugin/docker"
	"waypoint/runner/projectfile"
	"waypoint/runner/recipe"
)

// updateImages deploys the apps whose tags have moved, from their recipes. If there are none, it holds nobody.
// Databases follow after the commit, because their members restart one at a time, and need no hold.
func updateImages(ctx context.Context, o *operation) error {
	job := o.attempt.job
	waited := job.GetAssignedAt().AsTime().Sub(job.GetCreatedAt().AsTime())
	if job.IsWeeklyUpdate() && waited > outdatedpb.WindowLength {
		return errs.New(errs.Conflict, `the weekly window has passed: wait for the next one, or run "waypoint update"`)
	}
	u := &imageUpdate{imageCheck: newImageCheck(o)}
	if err := u.run(ctx); err != nil {
		return err
	}
	u.choose(ctx)
	defer u.printCaveats()
	if len(u.moves)+len(u.databases) == 0 {
		if len(u.unknown) > 0 {
			return errs.New(errs.Conflict, "nothing was changed, because %s", u.describeUnknown())
		}
		o.Printf("There is nothing to update.\n")
		return nil
	}
	if err := u.updateApps(ctx); err != nil {
		return err
	}
	err := u.updateDatabases(ctx)
	if err != nil && len(u.moves) > 0 {
		return fmt.Errorf("the apps are updated, but not all databases: %w", err)
	}
	if err == nil && len(u.unknown) > 0 && !u.Spec.GetRehearsal() {
		return errs.New(errs.Conflict, "the other images are updated, but %s", u.describeUnknown())
	}
	return err
}

// imageUpdate goes on from the findings of a check.
type imageUpdate struct {
	*imageCheck
	moves     []*outdatedpb.Finding // of the apps that get their newest builds
	databases []*outdatedpb.Finding // of the databases that do
	unknown   []*outdatedpb.Image   // of the apps whose newest builds are not known
}

// choose sorts the images into those that move and those that stay.
func (u *imageUpdate) choose(ctx context.Context) {
	for _, image := range u.workspace.GetImages() {
		found := image.GetFinding()
		if image.GetState() == outdatedpb.State_STATE_UNKNOWN && !image.GetDatabase() {
			u.unknown = append(u.unknown, image)
		}
		switch why := u.whyStay(ctx, image); {
		case image.GetState() == outdatedpb.State_STATE_CURRENT:
		case why != "":
			u.Printf("%s stays as it is. %s\n", image.GetName(), why)
		case image.GetDatabase():
			u.databases = append(u.databases, found)
		default:
			u.moves = append(u.moves, found)
		}
	}
}

// describeUnknown says which apps have been left out, and why.
func (u *imageUpdate) describeUnknown() string {
	var reasons []string
	for _, image := range u.unknown {
		why := cmp.Or(image.GetFinding().GetError(), image.GetNote())
		reasons = append(reasons, fmt.Sprintf("the newest build of %s is unknown: %s", image.GetName(), why))
	}
	return strings.Join(reasons, "; ")
}

// printCaveats names the apps that an update cannot bring up to date.
func (u *imageUpdate) printCaveats() {
	for _, image := range u.workspace.GetImages() {
		if caveat := u.caveat(image); caveat != "" && image.FollowsTag() {
			u.Printf("Check %s by hand. %s\n", image.GetName(), caveat)
		}
	}
}

// whyStay says why an image that is not up to date stays as it is, or returns "".
func (u *imageUpdate) whyStay(ctx context.Context, image *outdatedpb.Image) string {
	isWeekly := u.attempt.job.IsWeeklyUpdate()
	switch {
	case image.GetState() != outdatedpb.State_STATE_OUTDATED:
		return cmp.Or(image.GetFinding().GetError(), image.GetNote())
	case image.GetDatabase() && (isWeekly || u.Spec.GetRehearsal()):
		return `Only a plain "waypoint update" gives a database its newest build.`
	case isWeekly:
		return u.whyWait(ctx, image)
	}
	return ""
}

// whyWait says why a weekly update leaves out the newest build of an app, or returns "".
func (u *imageUpdate) whyWait(ctx context.Context, image *outdatedpb.Image) string {
	window := u.workspace.GetWindow()
	minAge := window.GetMinAge().AsDuration()
	age := u.workspace.GetCheckedAt().AsTime().Sub(image.GetFirstSeenAt().AsTime())
	switch {
	case window == nil:
		return "The weekly update has been turned off."
	case age < minAge:
		return fmt.Sprintf("Its newest build is known for %s, and must be for %s.", amount.Span(age), amount.Span(minAge))
	case image.WasTried() || u.repeatsBuild(ctx, image):
		return `Its newest build has failed or was rolled back: "waypoint update" tries it again.`
	}
	return ""
}

// repeatsBuild reports whether the newest digest is a new index with a build that was tried after the serving one.
func (u *imageUpdate) repeatsBuild(ctx context.Context, image *outdatedpb.Image) bool {
	ctx, query := u.query(ctx, image)
	later := image.GetTried()[slices.Index(image.GetTried(), image.GetDigest())+1:]
	return slices.ContainsFunc(later, func(tried string) bool {
		return u.lookup.SameBuild(ctx, query, tried, image.GetFinding().GetNewestDigest())
	})
}

func (u *imageUpdate) updateDatabases(ctx context.Context) error {
	job := databaseStage{u.operation}.job()
	// A database does not record who has named its image, so it is as confined as any app beside it.
	for _, r := range u.recipes {
		if r.GetConfined() {
			ctx = recipeContext(ctx, u.operation, r)
			job.Forbidden = allowance.Forbidden(u.Registration.GetAllowances())
		}
	}
	var failures []error
	for _, move := range u.databases {
		refresh := func() (string, error) { return databases.Refresh(ctx, job, move.GetName(), move.GetNewestDigest()) }
		failures = append(failures, u.Stage("database", move.GetName(), refresh))
	}
	return errors.Join(failures...)
}

func (u *imageUpdate) updateApps(ctx context.Context) error {
	if len(u.moves) == 0 {
		return nil
	}
	for _, move := range u.moves {
		if err := checkHasTasks(u.recipes, move.GetName()); err != nil {
			return err
		}
	}
	if !u.Spec.GetRehearsal() {
		if err := checkRevertible(ctx, u.operation); err != nil {
			return err
		}
	}
	if err := u.pull(ctx); err != nil {
		return err
	}
	present := &checkpointpb.Checkpoint{Workspace: u.Spec.GetWorkspace()}
	for _, image := range u.workspace.GetImages() {
		if image.GetDatabase() {
			present.Databases = append(present.Databases, &checkpointpb.Database{Name: image.GetName()})
		}
	}
	r := &replay{checkpoint: present, recipes: u.recipes, isUpdate: true}
	return r.withPipeline(ctx, u.operation, func(p *pipeline) error { return u.deploy(ctx, p) })
}

// checkHasTasks refuses to update an app without the tasks that migrate its data. A restored workspace has run none of
// its tasks, and so lacks their recipes.
func checkHasTasks(recipes map[string]recipe.Opened, app string) error {
	for _, d := range recipes[app].Content.GetDependencies() {
		_, isKnown := recipes[d.GetApp()]
		if !isKnown && d.GetCondition() == string(projectfile.Completed) {
			return errs.New(errs.Conflict, "nothing was changed, because %s depends on the task %s, "+
				`which has not run in this workspace: run "waypoint up" once`, app, d.GetApp())
		}
	}
	return nil
}

// pull gets the new builds while the apps still serve.
func (u *imageUpdate) pull(ctx context.Context) error {
	for _, move := range u.moves {
		err := u.Stage("pull", move.GetName(), func() (string, error) {
			build := fmt.Sprintf("%s (%.19s)", move.GetTag(), move.GetNewestDigest())
			return build, pullBuild(ctx, u.operation, u.recipes[move.GetName()], move.GetNewestDigest())
		})
		if errs.Is(err, errs.Conflict) {
			// Another major version of a database must not keep back the other apps every week.
			return errors.Join(err, u.noteTried(ctx, move))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *imageUpdate) noteTried(ctx context.Context, moves ...*outdatedpb.Finding) error {
	if _, err := u.api.Report(ctx, &outdatedpb.ReportRequest{Fence: u.Fence, Findings: moves, Trying: true}); err != nil {
		return fmt.Errorf("record the builds that are tried: %w", err)
	}
	return nil
}

// deploy brings the images to the machines, and then changes all apps or none.
func (u *imageUpdate) deploy(ctx context.Context, p *pipeline) error {
	apps := u.changedApps(p.project)
	if u.Spec.GetRehearsal() {
		return rehearseApps(ctx, p, apps)
	}
	p.built = map[string]*deploymentpb.Artifact{}
	prepared := map[string]*preparation{}
	for _, app := range apps {
		ctx := recipeContext(ctx, u.operation, u.recipes[app.Name])
		artifact, err := recipeArtifact(ctx, appPipeline{p, app})
		if err != nil {
			return err
		}
		p.built[app.Name] = artifact
		_, err = prepareApps(ctx, p, []*projectfile.App{app})
		if errors.Is(err, errMovedVolume) { // This build must not keep back the other apps every week.
			isOther := func(move *outdatedpb.Finding) bool { return move.GetName() != app.Name }
			return errors.Join(err, u.noteTried(ctx, slices.DeleteFunc(slices.Clone(u.moves), isOther)...))
		}
		if err != nil {
			return err
		}
		maps.Copy(prepared, p.prepared)
	}
	p.prepared = prepared
	apps, err := withUnchanged(ctx, p, apps)
	if err != nil {
		return err
	}
	return atomically(ctx, p.operation, func(ctx context.Context) error {
		// The builds are noted first, since one of them may take the runner's machine down.
		if err := u.noteTried(ctx, u.moves...); err != nil {
			return err
		}
		return p.startApps(ctx, apps)
	})
}

// changedApps returns the apps that move, the tasks that these depend on, and the apps whose containers have joined the
// network of one that moves.
func (u *imageUpdate) changedApps(project *projectfile.Project) []*projectfile.App {
	moves, isNeeded := map[string]bool{}, map[string]bool{}
	for _, move := range u.moves {
		moves[move.GetName()] = true
		for _, d := range project.App(move.GetName()).Dependencies {
			isNeeded[d.App] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(project.Apps), func(app *projectfile.App) bool {
		return !moves[app.Name] && !(app.Task && isNeeded[app.Name]) && !moves[networkOwner(app)]
	})
}

// networkOwner returns the value of an app's network_of, or "".
func networkOwner(app *projectfile.App) string {
	var body docker.Body
	if err := app.Deploy.Use.Decode(&body, nil); err != nil || body.Machine == nil {
		return ""
	}
	return body.Machine.NetworkOf
}
