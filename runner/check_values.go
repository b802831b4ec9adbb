package runner

import (
	"fmt"
	"slices"

	"waypoint/api/jobpb"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/eval"
)

// CheckOptions say what CheckValues can rely on.
type CheckOptions struct {
	Operation jobpb.Operation // only its stages are checked
	Unknown   eval.Unknown    // without objects
	Temporary bool            // the project's folder is removed when the job has ended
}

// CheckValues returns the errors that the stages of apps would have because of values that are known before anything
// is built. The apps must have passed Check.
func CheckValues(project *projectfile.Project, apps []*projectfile.App, table *plugin.Table, options CheckOptions) []error {
	options.Unknown.Files = options.Unknown.Files || slices.ContainsFunc(apps, writesFiles)
	var found []error
	for _, app := range apps {
		c := &valueCheck{unknown: options.Unknown, req: plugin.CheckRequest{
			App: plugin.App{Project: project.Name, Name: app.Name, Workspace: project.Workspace, Dir: app.Dir, Temporary: options.Temporary},

			FinalFiles: !options.Unknown.Files,
		}}
		c.app(app, table, options.Operation)
		found = append(found, c.found...)
	}
	return found
}

// writesFiles reports whether the stages of an app may make or change files that later ones read.
func writesFiles(app *projectfile.App) bool {
	return slices.ContainsFunc([]*projectfile.Stage{app.Build, app.Registry, app.Deploy, app.Release}, func(stage *projectfile.Stage) bool {
		return stage != nil && (len(stage.Hooks) > 0 || slices.Contains([]string{"exec", "external", "local"}, pluginName(stage)))
	})
}

// valueCheck checks the stages of one app in their order, and passes on what each says about later ones.
type valueCheck struct {
	unknown eval.Unknown
	req     plugin.CheckRequest
	found   []error
}

func (c *valueCheck) app(app *projectfile.App, table *plugin.Table, op jobpb.Operation) {
	up := op == jobpb.Operation_OPERATION_UP
	if len(c.unknown.Variables) == 0 { // these may depend on any of them
		c.req.Port, c.req.NoEntrypoint = int(app.Service.GetPort()), app.NoEntrypoint
		for _, b := range app.Backups {
			c.req.BackedUp = append(c.req.BackedUp, b.Volume)
		}
	}
	if up || op == jobpb.Operation_OPERATION_BUILD {
		body := checkValues(c, app.Build, table.Builder)
		if producer, ok := body.(plugin.Producer); ok {
			c.req.Artifact = producer.Produces(&c.req)
		} else if pluginName(app.Build) == noopPlugin {
			c.req.Artifact = plugin.NoArtifact
		}
		if checkValues(c, app.Registry, table.Registry, "artifact"); pluginName(app.Registry) != noopPlugin {
			c.req.Artifact = plugin.AnyArtifact
		}
	}
	if app.Deploy != nil && (up || op == jobpb.Operation_OPERATION_DEPLOY) {
		c.req.Platform = checkValues(c, app.Deploy, table.Platform, "artifact", "deployment")
		if c.req.NoEntrypoint && app.Rules.Restricts() {
			c.found = append(c.found, errOpen(app))
		}
	}
	if app.Deploy != nil && up || op == jobpb.Operation_OPERATION_RELEASE {
		checkValues(c, app.Release, table.Releaser)
	}
}

// checkValues checks a stage, and returns its body if that can be decoded. Later are the objects that exist when the stage runs.
func checkValues[P any](c *valueCheck, stage *projectfile.Stage, find func(name string) (P, error), later ...string) any {
	found, _, _ := findPlugin(stage, find) // Check has reported the error
	configurable, ok := any(found).(plugin.Configurable)
	if !ok || stage == nil || stage.Use == nil {
		return nil
	}
	body, unknown := configurable.NewBody(), c.unknown
	unknown.Objects = later
	var err error
	if c.req.Incomplete, err = stage.Use.DecodeKnown(body, unknown); err != nil {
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
