// Package files is the builder "files": it makes a container image of a program or a folder,
// without Docker. The same files result in the same image.
//
// What runs the image gets it as an archive. The package must not know engines.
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
	StateDir string                  // absolute; has a directory with archives for each app
	Engine   registry.SettingsReader // whose mirrors and insecure registries count for bases; may be nil
}

var (
	_ plugin.Builder      = Builder{}
	_ plugin.Configurable = Builder{}
)

// Body is the body of use "files".
type Body struct {
	Path     string            `hcl:"path"`              // a program or a folder, relative to the app's directory
	Command  []string          `hcl:"command,optional"`  // default: the program; of a folder, what the base starts
	Workdir  string            `hcl:"workdir,optional"`  // has the files, and is where the command starts; default: /app
	User     string            `hcl:"user,optional"`     // default: that of the base, or root
	Env      map[string]string `hcl:"env,optional"`      // in addition to that of the base
	Base     string            `hcl:"base,optional"`     // an image in a registry; default: none, the image has only the files
	Image    string            `hcl:"image,optional"`    // its name, without a tag; default: waypoint/PROJECT-APP
	Platform string            `hcl:"platform,optional"` // default: linux on the architecture of this machine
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
	made, err := r.make(ctx, work, archives)
	if err != nil {
		return nil, err
	}
	path, size, err := archives.add(work, target, made)
	if err != nil {
		return nil, errs.New(errs.Invalid, "write the image: %w", err)
	}
	id, err := made.ConfigName()
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(req.Output, "the image has %.1f MB\n", float64(size)/1e6)
	full, tag := target.String(), target.TagStr()
	return &plugin.Artifact{
		Description: full, HostBound: true, Image: &plugin.Image{Name: full, Digest: id.String()},
		Values: map[string]string{"image": strings.TrimSuffix(full, ":"+tag), "tag": tag, "archive": path},
	}, nil
}

// newName returns the name of the image. Its tag is new, so that engines do not take an older
// image for this one.
func newName(body *Body, app plugin.App) (name.Tag, error) {
	repository := cmp.Or(body.Image, image.Repository(app))
	if _, err := name.NewRepository(repository); err != nil {
		return name.Tag{}, errs.New(errs.Invalid, `use "files": %w; image is a name without a tag, which is new for each build`, err)
	}
	return name.NewTag(repository + ":" + ids.New())
}
