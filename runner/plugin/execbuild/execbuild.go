// Package execbuild is the builder "exec": it runs a command in the app's directory and
// returns what the command has built.
package execbuild

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"waypoint/errs"
	"waypoint/internal/subprocess"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/sandbox"
)

// Builder is the builder "exec".
type Builder struct{}

var (
	_ plugin.Builder      = Builder{}
	_ plugin.Configurable = Builder{}
)

// Body is the body of use "exec". Set at most one of `output` and `name`. With neither, the artifact is the app's
// directory.
type Body struct {
	// Command is the program that builds the app, and its arguments.
	Command []string `hcl:"command"`
	// Env has environment variables for the command, in addition to those of the runner. There are none by default.
	Env map[string]string `hcl:"env,optional"`
	// Output is the file or directory that the command creates, relative to the app's directory. Later stages read its
	// absolute path as `artifact.path`. The default is the app's directory.
	Output string `hcl:"output,optional"`
	// Name names an artifact that is not a file, such as an image that the command has built. Later stages read it as
	// `artifact.name`. It has no default.
	Name string `hcl:"name,optional"`
}

// NewBody implements plugin.Configurable.
func (Builder) NewBody() any { return &Body{} }

// Check implements plugin.Checker.
func (b *Body) Check(req *plugin.CheckRequest) error {
	switch {
	case b.Output != "" && b.Name != "":
		return errs.New(errs.Invalid, `use "exec": set output or name, not both`)
	case len(b.Command) == 0 && req.Knows("command"):
		return errs.New(errs.Invalid, `use "exec": the command is empty`)
	}
	return nil
}

// Produces implements plugin.Producer.
func (b *Body) Produces(req *plugin.CheckRequest) plugin.ArtifactKind {
	switch {
	case !req.Knows("name"):
		return plugin.AnyArtifact
	case b.Name != "":
		return plugin.ImageArtifact
	}
	return plugin.PathArtifact
}

// Build runs the command. The artifact has the value "path", absolute, or "name". The
// build fails if the file in Output does not exist afterwards.
func (Builder) Build(ctx context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	var body Body
	if err := req.Body.Decode(&body, nil); err != nil {
		return nil, err
	}
	if err := body.Check(&plugin.CheckRequest{}); err != nil {
		return nil, err
	}
	fmt.Fprintf(req.Output, "run %q in %s\n", body.Command, req.App.Dir)
	command := subprocess.Command{Args: body.Command, Dir: req.App.Dir, Env: body.Env, Output: req.Output}
	err := sandbox.Run(ctx, req.App, command)
	if err != nil {
		return nil, fmt.Errorf("build: %w", err)
	}
	if body.Name != "" {
		return &plugin.Artifact{Description: body.Name, Values: map[string]string{"name": body.Name}}, nil
	}
	path := body.Output
	if !filepath.IsAbs(path) {
		path = filepath.Join(req.App.Dir, path)
	}
	if err := req.App.ConfinePath(&path); err != nil { // The command may have made a link.
		return nil, err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Invalid, "build succeeded, but its output %q was not found", path)
	} else if err != nil {
		return nil, errs.New(errs.Invalid, "check the build's output: %w", err)
	}
	description := path
	if req.App.Temporary && body.Output != "" {
		// The absolute path would mean nothing once the directory is removed.
		description = body.Output
	}
	return &plugin.Artifact{
		Description: description,
		HostBound:   true,
		Values:      map[string]string{"path": path},
	}, nil
}

// Confine implements plugin.Confinable.
func (b *Body) Confine(app plugin.App) error { return app.ConfinePath(&b.Output) }

// Admit implements plugin.Confinable. Confine only checks paths.
func (b *Body) Admit(app plugin.App) error { return b.Confine(app) }
