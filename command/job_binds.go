package command

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// sentMounts says what the apps of a project need of the directory that is sent to a runner.
type sentMounts struct {
	needed      []string      // the absolute paths of files that are sent even if they are ignored
	directories []plugin.Data // the directories that become volumes
}

func sentMountsOf(project *projectfile.Project) (sentMounts, error) {
	plugins, err := runner.BuiltIn()
	if err != nil {
		return sentMounts{}, err
	}
	durability := runner.DurabilityOf(project, plugins)
	mounts := sentMounts{needed: project.Needs, directories: runner.WrittenDirectories(durability)}
	for _, lasting := range durability {
		for _, file := range lasting.Files {
			// One file of an ignored directory would make its volume look filled.
			if !slices.ContainsFunc(mounts.directories, func(d plugin.Data) bool { return d.Contains(file.Source) }) {
				mounts.needed = append(mounts.needed, filepath.Join(project.Dir, file.Source))
			}
		}
	}
	return mounts, nil
}

// explainTooLarge adds to the error for a directory that is too large how its data reaches the cluster.
func (m sentMounts) explainTooLarge(err error, projectDir string, spec *jobpb.Spec) error {
	var commands strings.Builder
	for _, data := range m.directories {
		dir := filepath.Join(projectDir, data.Dir)
		if entries, _ := os.ReadDir(dir); len(entries) > 0 {
			commands.WriteString("\n  " + plugin.FillCommands(dir, data.Volume, spec.GetProject(), spec.GetWorkspace()))
		}
	}
	if commands.Len() == 0 {
		return err
	}
	return fmt.Errorf("%w.\nAn app would start without the data of an ignored directory. Unless its volume has that data "+
		"already, copy it first (see docs/guides/moving.md):%s", err, commands.String())
}
