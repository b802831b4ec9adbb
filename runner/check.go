package runner

import (
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/databases"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Check returns the mistakes in the stages of the apps that can be found before anything is built, with their positions
// in the file. If an app needs something that this runner lacks, the error has the kind Unimplemented.
func Check(apps []*projectfile.App, table *plugin.Table) []error {
	var found []error
	for _, app := range apps {
		for _, lack := range app.Unsupported {
			found = append(found, errs.New(errs.Unimplemented, "%w", hclfile.Mistakes{lack}))
		}
		for _, err := range []error{
			checkStage(app.Build, table.Builder),
			checkStage(app.Registry, table.Registry, "artifact"),
			checkStage(app.Deploy, table.Platform, "artifact", "deployment"),
			checkStage(app.Release, table.Releaser),
		} {
			if err != nil {
				found = append(found, err)
			}
		}
	}
	return found
}

// CheckDatabases is Check for the databases of a project.
func CheckDatabases(project *projectfile.Project) []error {
	var found []error
	for _, block := range project.Databases {
		if _, _, err := databases.Describe(block); err != nil {
			found = append(found, err)
		}
	}
	return found
}

// checkStage checks the plugin of a stage. The names in later are the objects, such as "artifact", that the body can
// use only when the stage runs.
func checkStage[P any](stage *projectfile.Stage, find func(name string) (P, error), later ...string) error {
	if stage == nil || stage.Use == nil {
		return nil
	}
	found, _, err := findPlugin(stage, find)
	if err != nil {
		return err
	}
	if plugin, ok := any(found).(plugin.Configurable); ok {
		return stage.Use.Check(plugin.NewBody(), later...)
	}
	return nil
}
