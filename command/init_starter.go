package command

import (
	"cmp"
	"fmt"
	"path/filepath"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/starter"
)

// writeStarter writes and checks a project file for a directory without Compose files.
func (opts *initFlags) writeStarter(env *cli.Env) (*findings, error) {
	project, err := starter.For(string(filepath.Separator), env.Dir, cmp.Or(opts.name, projectName(filepath.Base(env.Dir))))
	if err != nil {
		return nil, err
	}
	for _, file := range project.Files {
		if err := opts.write(env, env.Path(file.Name), file.Text, file.About); err != nil {
			return nil, err
		}
	}
	path := env.Path(projectfile.FileName)
	if err := opts.write(env, path, project.Text, project.About); err != nil {
		return nil, err
	}
	for _, warning := range project.Warnings {
		fmt.Fprintf(env.Stderr, "Warning: %s\n", output.Escape(warning))
	}
	return opts.checkFile(env, path)
}
