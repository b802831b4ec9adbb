package runner_test

import (
	"path/filepath"
	"testing"

	"waypoint/errs"
	"waypoint/runner"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

// Project files of the original may need plugins that do not exist here, but what they say to those
// that do is valid.
func TestPluginsAcceptWhatProjectFilesOfTheOriginalSay(t *testing.T) {
	table, err := runner.BuiltIn()
	must.NoError(t, err)
	files, err := filepath.Glob("projectfile/testdata/projects/*.hcl")
	if err != nil || len(files) == 0 {
		t.Fatal(len(files), err)
	}
	for _, path := range files {
		project, err := projectfile.LoadProject(path, projectfile.Options{Placeholders: true})
		must.NoError(t, err)
		for _, err := range runner.Check(project.Apps, table) {
			if !errs.Is(err, errs.Unimplemented) {
				t.Error(err)
			}
		}
		if err := project.Close(); err != nil {
			t.Error(err)
		}
	}
}
