package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile"
	"waypoint/runner/projectfile/compose"
)

func initCommand() *cli.Command {
	f := cli.NewFlags()
	var name, workspace string
	f.String(&name, "name", "", complete.PredictAnything,
		"`name` of the project in a new file; default: the directory's name")
	f.String(&workspace, "workspace", "", complete.PredictAnything,
		"check the file for this `workspace`; default: \"default\"")
	f.Alias("w", "workspace")
	conn := cli.ConnectionFlags(f)
	return &cli.Command{
		Synopsis: "Create or check a project file, register the project",
		Help: `If there is no waypoint.hcl in this directory or its parents, this command writes one: for the
Compose files or the Dockerfile that are here, or else with an example app. It reports what "waypoint up" would
refuse in the file, with line and column, and exits with 1 if the file has a mistake or none of its apps can
run.

Unless the file has a mistake, it then registers the project and its apps with the cluster, if one is configured.`,
		Examples: `waypoint init
			waypoint init -name=shop
			waypoint init -workspace=production`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if err := cli.NoArgs(args); err != nil {
				return err
			}
			if name != "" && !projectfile.ValidName(name) {
				return cli.Usagef("-name=%s: a name %s", name, projectfile.NameRule)
			}
			file, err := projectFile(env, name, workspace)
			if err != nil {
				return err
			}
			found, err := checkProject(env, file, workspace)
			if err != nil {
				return err
			}
			blocked := found.blocked()
			if blocked == nil {
				found.print(env.Stdout)
			}
			// The project is registered even if no app can run, because the remedy may be "waypoint config set",
			// which needs a registered project.
			return errors.Join(blocked, register(ctx, env, conn, found, workspace))
		},
	}
}

// projectFile reads the project file. If there is no project file, it first writes one.
func projectFile(env *cli.Env, name, workspace string) (*projectfile.Outline, error) {
	path, err := projectfile.FindProject(env.Dir)
	if errs.Is(err, errs.NotFound) && projectfile.Misnamed(env.Dir) == "" {
		path, err = writeTemplate(env, name)
	}
	if err != nil {
		return nil, err
	}
	file, err := projectfile.LoadOutline(path, workspace)
	if err != nil {
		return nil, err
	}
	if name != "" && file.Name != name {
		return nil, cli.Usagef("%s belongs to project %s, not %s: omit -name, or edit the file", path, file.Name, name)
	}
	return file, nil
}

// projectTemplate returns the text of a project file for a directory, and the end of the sentence "Wrote PATH ..."
// that describes the file.
func projectTemplate(dir, name string) (text, about string) {
	for _, dockerfile := range []string{"Dockerfile", "dockerfile", "Containerfile"} {
		if info, err := os.Stat(filepath.Join(dir, dockerfile)); err == nil && !info.IsDir() {
			about = "with an app that is built from the " + dockerfile + "."
			return projectfile.DockerTemplate(name, name, dockerfile), about
		}
	}
	return projectfile.Template(name, name), "with a working example app. Edit it for your own."
}

func writeTemplate(env *cli.Env, name string) (string, error) {
	text, about, err := composeTemplate(env, name)
	if err != nil {
		return "", err
	}
	if text == "" {
		text, about = projectTemplate(env.Dir, cmp.Or(name, projectName(filepath.Base(env.Dir))))
	}
	path := filepath.Join(env.Dir, projectfile.FileName)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		if errors.Is(err, fs.ErrExist) {
			return "", errs.New(errs.AlreadyExists, "%s exists, but is not a file", path)
		}
		return "", fmt.Errorf("write the project file: %w", err)
	}
	_, err = file.WriteString(text)
	if err := errors.Join(err, file.Close()); err != nil {
		return "", fmt.Errorf("write the project file: %w", err)
	}
	fmt.Fprintf(env.Stdout, "Wrote %s %s\n", path, about)
	return path, nil
}

// projectName turns a directory's name into a valid project name.
func projectName(dir string) string {
	name := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(dir), "-")
	name = strings.TrimLeft(name, "-")
	name = strings.TrimRight(name[:min(len(name), 64)], "-")
	if name == "" {
		return "app"
	}
	return name
}

// register registers the project with the cluster, if a cluster is configured, and says what to do next.
func register(ctx context.Context, env *cli.Env, conn *cli.Connection, found *findings, workspace string) error {
	if _, err := conn.Target(env); errs.Is(err, errs.Invalid) {
		unset := showMissing(env, found.missing, nil)
		_, err := fmt.Fprintf(env.Stdout,
			"Project not registered: no cluster configured. Next: waypoint login, then %s\n",
			found.next(workspace, unset))
		return err
	}
	return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		request := &projectpb.ApplyProjectRequest{Name: found.file.Name, Apps: found.file.Apps}
		reply, err := projectpb.NewProjectServiceClient(cc).ApplyProject(ctx, request)
		if err != nil {
			return fmt.Errorf("register project %s: %w", found.file.Name, err)
		}
		project := reply.GetProject()
		unset := showMissing(env, found.missing, project)
		_, err = fmt.Fprintf(env.Stdout, "Registered project %s with %s. Next: %s\n",
			project.GetName(), describeApps(project), found.next(workspace, unset))
		return err
	})
}

// composeTemplate is like projectTemplate, for the Compose files in the working directory. The text is empty if there
// are no Compose files.
func composeTemplate(env *cli.Env, name string) (text, about string, err error) {
	values := projectfile.ShellValues(env.Environ, nil)
	if !compose.Exists(env.Dir, values) {
		return "", "", nil
	}
	if name != "" {
		values[compose.EnvName] = name
	}
	translated, files, warnings, err := projectfile.FromCompose(env.Dir, values)
	if err != nil {
		return "", "", fmt.Errorf("cannot translate the Compose files (see docs/guides/compose.md):\n%w", err)
	}
	for _, warning := range warnings {
		fmt.Fprintf(env.Stderr, "Warning: %s\n", output.Escape(hclfile.Mistakes{warning}.Error()))
	}
	about = "from " + output.Escape(strings.Join(files, " and ")) + ". From now on, only this file counts."
	return string(translated), about, nil
}
