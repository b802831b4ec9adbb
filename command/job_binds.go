package command

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/jobpb"
	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// sentMounts says what the apps of a project need of the directory that is sent to a runner.
type sentMounts struct {
	root        string        // the directory that is sent
	path        string        // of the project's directory below root, with slashes; empty if they are the same
	needed      []string      // the absolute paths of files that are sent even if they are ignored
	files       []string      // the single files that apps mount, relative to the directory
	directories []plugin.Data // the directories that become volumes
}

func sentMountsOf(project *projectfile.Project) (sentMounts, error) {
	plugins, err := runner.BuiltIn()
	if err != nil {
		return sentMounts{}, err
	}
	durability := runner.DurabilityOf(project, plugins)
	mounts := sentMounts{needed: project.Needs, directories: runner.WrittenDirectories(durability)}
	mounts.root = runner.SentFolder(project)
	if below, err := filepath.Rel(mounts.root, project.Dir); err == nil && below != "." {
		mounts.path = filepath.ToSlash(below)
		mounts.needed = append(slices.Clone(mounts.needed), project.Path)
	}

	for _, lasting := range durability {
		for _, file := range lasting.FilePaths {
			mounts.files = append(mounts.files, path.Join(mounts.path, file))
		}
		for _, file := range lasting.Files {
			// One file of an ignored directory would make its volume look filled.
			if !slices.ContainsFunc(mounts.directories, func(d plugin.Data) bool { return d.Contains(file.Source) }) {
				mounts.needed = append(mounts.needed, filepath.Join(project.Dir, file.Source))
			}
		}
	}
	return mounts, nil
}

// checkSent refuses a mounted file that is not sent, because the runner would take it for an empty directory.
func (m sentMounts) checkSent(operation jobpb.Operation, sent []*uploadpb.File) error {
	if operation != jobpb.Operation_OPERATION_UP && operation != jobpb.Operation_OPERATION_DEPLOY {
		return nil
	}
	for _, file := range slices.Sorted(slices.Values(m.files)) {
		// The path can lead through a link, which is sent as such.
		leadsThere := func(f *uploadpb.File) bool {
			return f.GetPath() == file || (f.GetTarget() != "" && strings.HasPrefix(file, f.GetPath()+"/"))
		}
		if !slices.ContainsFunc(sent, leadsThere) {
			return errs.New(errs.Invalid, `an app mounts the file ./%s, which is ignored and so is not sent: `+
				`if the app only reads it, stop ignoring it and mount it with ":ro"; %s`, file, plugin.SubpathRemedy)
		}
	}
	return nil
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
		"already, copy it first (see \"waypoint help moving\"):%s", err, commands.String())
}
