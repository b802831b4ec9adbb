package runner

import (
	"fmt"
	"slices"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/eval"
)

// CheckOptions say what CheckValues can rely on.
type CheckOptions struct {
	Operation jobpb.Operation // only the stages of this operation are checked
	Unknown   eval.Unknown    // the values that are not known yet; CheckValues sets its Objects for each stage
	Temporary bool            // the project's folder is removed when the job has ended
	// KeepsDirectories is as in plugin.App.
	KeepsDirectories bool
}

// CheckValues returns the errors that the stages of apps would have because of values that are known before anything is
// built. The apps must have passed Check.
func CheckValues(
	project *projectfile.Project, apps []*projectfile.App, table *plugin.Table, options CheckOptions,
) []error {
	unknown := options.Unknown
	unknown.Files = unknown.Files || slices.ContainsFunc(apps, writesFiles)
	var found []error
	for _, app := range apps {
		described := plugin.App{
			Project:   project.Name,
			Name:      app.Name,
			Workspace: project.Workspace,
			Dir:       app.Dir,
			Temporary: options.Temporary,

			KeepsDirectories: options.KeepsDirectories,
		}
		c := &valueCheck{unknown: unknown, req: plugin.CheckRequest{App: described, ProjectDir: project.Dir, FinalFiles: !unknown.Files}}
		c.checkApp(app, table, options.Operation)
		found = append(found, c.found...)
	}
	return append(found, checkVolumeBlocks(project, table, unknown)...)
}

// checkVolumeBlocks returns an error for each volume block that names no volume of any app. A misspelled name would
// leave the volume without the copies that the user counts on.
func checkVolumeBlocks(project *projectfile.Project, table *plugin.Table, unknown eval.Unknown) []error {
	unused := slices.Clone(project.Volumes)
	for _, app := range project.Apps {
		if len(unused) == 0 {
			return nil
		}
		c := &valueCheck{unknown: unknown, req: plugin.CheckRequest{App: plugin.App{Name: app.Name, Dir: app.Dir}}}
		body := checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if body == nil && len(c.found) > 0 {
			return nil // The app's own mistake is reported when it is deployed, and it may have any volume.
		}
		if mounter, ok := body.(plugin.Mounter); ok {
			unused = slices.DeleteFunc(unused, func(v projectfile.Volume) bool {
				return mounter.MayMount(&c.req, project.Dir, v.Name)
			})
		}
	}
	var found []error
	for _, v := range unused {
		found = append(found, errs.New(errs.Invalid, `%s: no app has a volume %q: `+
			`name one of "volumes" in a use "docker" block, or remove this block`, v.Position, v.Name))
	}
	return found
}

// writesFiles reports whether a stage of an app may create or change files that a later stage reads.
func writesFiles(app *projectfile.App) bool {
	for _, stage := range []*projectfile.Stage{app.Build, app.Registry, app.Deploy, app.Release} {
		if stage == nil {
			continue
		}
		runsCommands := slices.Contains([]string{"exec", "external", "local"}, pluginName(stage))
		if runsCommands || len(stage.Hooks) > 0 {
			return true
		}
	}
	return false
}

// valueCheck checks the stages of one app in their order. Its request collects what each stage reveals to later stages.
type valueCheck struct {
	unknown eval.Unknown
	req     plugin.CheckRequest
	found   []error
}

// checkApp checks the stages that an operation runs for an app.
func (c *valueCheck) checkApp(app *projectfile.App, table *plugin.Table, op jobpb.Operation) {
	up := op == jobpb.Operation_OPERATION_UP
	builds := up || op == jobpb.Operation_OPERATION_BUILD
	deploys := app.Deploy != nil && (up || op == jobpb.Operation_OPERATION_DEPLOY)
	releases := (up && app.Deploy != nil) || op == jobpb.Operation_OPERATION_RELEASE

	// The app's own settings may depend on any variable, so they count only if all variables are known.
	if len(c.unknown.Variables) == 0 {
		c.req.Port = int(app.Service.GetPort())
		c.req.NoEntrypoint = app.NoEntrypoint
		for _, b := range app.Backups {
			c.req.BackedUp = append(c.req.BackedUp, b.Volume)
		}
	}
	if builds {
		body := checkValues(c, app.Build, table.Builder)
		if producer, ok := body.(plugin.Producer); ok {
			c.req.Artifact = producer.Produces(&c.req)
		} else if pluginName(app.Build) == noopPlugin {
			c.req.Artifact = plugin.NoArtifact
		}
		checkValues(c, app.Registry, table.Registry, "artifact")
		if pluginName(app.Registry) != noopPlugin {
			c.req.Artifact = plugin.AnyArtifact
		}
	}
	if deploys {
		c.req.Platform = checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if c.req.NoEntrypoint && app.Rules.Restricts() {
			c.found = append(c.found, errUnprotected(app))
		}
	}
	if releases {
		checkValues(c, app.Release, table.Releaser)
	}
}

// checkValues checks a stage, and returns its body, or nil if that cannot be decoded. The names in later are the
// objects that exist only when the stage runs. It is no method, because methods cannot have type parameters.
func checkValues[P any](
	c *valueCheck, stage *projectfile.Stage, find func(name string) (P, error), later ...string,
) any {
	found, _, _ := findPlugin(stage, find) // Check has reported the error.
	configurable, ok := any(found).(plugin.Configurable)
	if !ok || stage == nil || stage.Use == nil {
		return nil
	}
	body := configurable.NewBody()
	unknown := c.unknown
	unknown.Objects = later
	var err error
	c.req.Incomplete, err = stage.Use.DecodeKnown(body, unknown)
	if err != nil {
		c.found = append(c.found, err)
		return nil
	}
	if checker, ok := body.(plugin.Checker); ok {
		if err := checker.Check(&c.req); err != nil {
			c.found = append(c.found, fmt.Errorf("%s: %w", stage.Use.Position(), err))
		}
	}
	return body
}
