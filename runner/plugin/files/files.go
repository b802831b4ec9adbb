// Package files is the builder "files": it makes a container image of a program or a folder,
// without Docker. The same files result in the same image.
//
// The platform that runs the image gets it as an archive. The package must not know engines.
package files

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/runner/plugin/registry"
)

// Builder is the builder "files".
type Builder struct {
	// StateDir is the absolute path of a directory that has a directory with archives for each app.
	StateDir string
	// Engine has the mirrors and insecure registries with which base images are pulled. It may be nil.
	Engine registry.SettingsReader
}

var (
	_ plugin.Builder      = Builder{}
	_ plugin.Configurable = Builder{}
)

// Body is the body of use "files".
type Body struct {
	// Path is the program or the folder that goes into the image, relative to the app's directory.
	Path string `hcl:"path"`
	// Ignore lists files of the folder that are left out, as patterns of `.gitignore`. By default, only `.git` and
	// Waypoint's own directories are left out.
	Ignore []string `hcl:"ignore,optional"`
	// Command is what containers of the image start. The default is the program in `path`. For a folder, the default
	// is the command of the base image.
	Command []string `hcl:"command,optional"`
	// Workdir is the absolute path of the directory in the image that gets the files, and in which the command starts.
	// The default is `"/app"`.
	Workdir string `hcl:"workdir,optional"`
	// User is the user that runs the command. It must be a number if there is no base image. The default is the user
	// of the base image, or else root.
	User string `hcl:"user,optional"`
	// Env has environment variables for the image, in addition to those of the base image. There are none by default.
	Env map[string]string `hcl:"env,optional"`
	// Base is an image in a registry to which the files are added. By default, the image has nothing but the files.
	Base string `hcl:"base,optional"`
	// Image is the name of the new image, without a tag: each build gets a new tag. The default is
	// `waypoint/PROJECT-APP`.
	Image string `hcl:"image,optional"`
	// Platform is the system and architecture of the image, such as `"linux/arm64"`. The default is Linux on the
	// architecture of the runner's machine.
	Platform string `hcl:"platform,optional"`
}

// NewBody implements plugin.Configurable.
func (Builder) NewBody() any { return &Body{} }

// Build implements plugin.Builder. The artifact's value "archive" is the path of an archive that
// "docker load" reads.
func (b Builder) Build(ctx context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	var body Body
	if err := req.Body.Decode(&body, nil); err != nil {
		return nil, err
	}
	r, err := newRecipe(&body, req.App)
	if err != nil {
		return nil, err
	}
	r.engine = b.Engine
	target, err := newName(&body, req.App)
	if err != nil {
		return nil, err
	}
	archives := newStore(b.StateDir, req.App)
	work, err := archives.workDir()
	if err != nil {
		return nil, errs.New(errs.Invalid, "create a directory for the image: %w", err)
	}
	defer os.RemoveAll(work)
	built, err := r.build(ctx, work, archives)
	if err != nil {
		return nil, err
	}
	path, size, err := archives.add(work, target, built)
	if err != nil {
		return nil, errs.New(errs.Invalid, "write the image: %w", err)
	}
	id, err := built.ConfigName()
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(req.Output, "the image has %.1f MB\n", float64(size)/1e6)
	fullName := target.String()
	tag := target.TagStr()
	return &plugin.Artifact{
		Description: fullName,
		HostBound:   true,
		Image:       &plugin.Image{Name: fullName, Digest: id.String()},
		Values:      map[string]string{"image": strings.TrimSuffix(fullName, ":"+tag), "tag": tag, "archive": path},
	}, nil
}

// newName returns the name of the image. Its tag is new, so that engines do not take an older
// image for this one.
func newName(body *Body, app plugin.App) (name.Tag, error) {
	repository := cmp.Or(body.Image, image.Repository(app))
	if _, err := name.NewRepository(repository); err != nil {
		return name.Tag{}, errs.New(errs.Invalid,
			`use "files": %w; image is a name without a tag, which is new for each build`, err)
	}
	return name.NewTag(repository + ":" + ids.New())
}

// Confine implements plugin.Confinable.
func (b *Body) Confine(app plugin.App) error { return app.ConfinePath(&b.Path) }

// Admit implements plugin.Confinable. Confine only checks paths.
func (b *Body) Admit(app plugin.App) error { return b.Confine(app) }
