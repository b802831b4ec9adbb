package pack

import (
	"context"
	"fmt"
	"io"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
	"waypoint/runner/plugin/registry"
)

// Engine is the Docker engine that builds.
type Engine interface {
	registry.SettingsReader
	// Connect returns a client, which the caller closes.
	Connect(ctx context.Context) (*client.Client, error)
	// Load adds the image in an archive like that of "docker save".
	Load(ctx context.Context, archive io.Reader) error
	// InRegistry reports whether the engine's image with this name is known to be in the registry that the name
	// includes.
	InRegistry(ctx context.Context, name string) bool
	// Prune removes old builds of an app.
	Prune(ctx context.Context, app plugin.App, output io.Writer)
}

// Builder is the builder "pack".
type Builder struct {
	Engine Engine
	// Index is the URL of the buildpack registry's index. The default is the public index.
	Index string
}

var (
	_ plugin.Builder      = Builder{}
	_ plugin.Configurable = Builder{}
)

// Body is the body of use "pack". The attributes override those in the app's `project.toml`, and their defaults apply
// only if that file does not set them.
type Body struct {
	// Builder is the builder image, which has the buildpacks. The default is `"heroku/builder:24"`.
	Builder string `hcl:"builder,optional"`
	// Buildpacks lists exactly the buildpacks to run, in their order. Each is an ID, a folder, an archive or an image.
	// By default, those of the builder's buildpacks run that detect the app.
	Buildpacks []string `hcl:"buildpacks,optional"`
	// StaticEnvironment has environment variables for the buildpacks, which the running app does not get. There are
	// none by default.
	StaticEnvironment map[string]string `hcl:"static_environment,optional"`
	// Ignore lists files that are left out of the build, as patterns of `.gitignore`. By default, only `.git` and
	// Waypoint's own directories are left out.
	Ignore []string `hcl:"ignore,optional"`
	// ProcessType is the process that the image starts, such as `"worker"` from a Procfile. The default is the process
	// that the buildpacks choose, or else `"web"`.
	ProcessType string `hcl:"process_type,optional"`
	// RunImage is the base of the new image. The default is the run image that the builder names.
	RunImage string `hcl:"run_image,optional"`
	// NoCache makes the build use no cache and no layers from earlier builds. The default is false.
	NoCache bool `hcl:"no_cache,optional"`
}

// NewBody implements plugin.Configurable.
func (Builder) NewBody() any { return &Body{} }

// build is one build of an app.
type build struct {
	*recipe
	app    plugin.App
	tag    string // the tag of the new image
	engine *engine
	output io.Writer

	builder    *builderImage
	run        *runImage
	order      order // nil for the builder's own order
	buildpacks []buildpack
}

// Build implements plugin.Builder. Each build has a tag of its own, so that deployments keep their images.
func (p Builder) Build(ctx context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	var body Body
	if err := req.Body.Decode(&body, nil); err != nil {
		return nil, err
	}
	r, err := newRecipe(&body, req.App.Dir)
	if err != nil {
		return nil, err
	}
	c, err := p.Engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	b := &build{
		recipe: r,
		app:    req.App,
		tag:    ids.New(),
		output: req.Output,
		engine: &engine{Client: c, images: p.Engine, app: req.App, buildID: image.BuildID(req.App), output: req.Output},
	}
	artifact, err := p.build(ctx, b)
	if err != nil && ctx.Err() != nil {
		return nil, errs.New(errs.Canceled, "build with buildpacks: %w", context.Cause(ctx))
	}
	return artifact, err
}

func (p Builder) build(ctx context.Context, b *build) (*plugin.Artifact, error) {
	if err := b.prepare(ctx, p.Index); err != nil {
		return nil, err
	}
	// A runner that was killed may have left containers and volumes behind.
	b.cleanUp(ctx, !b.NoCache)
	defer b.cleanUp(ctx, true)
	id, err := b.create(ctx)
	if err != nil {
		return nil, err
	}
	if err := b.runCreator(ctx, id); err != nil {
		return nil, err
	}
	if err := b.load(ctx, id); err != nil {
		return nil, err
	}
	name := b.imageName(b.tag)
	built, err := b.engine.ImageInspect(ctx, name)
	if err != nil {
		return nil, errs.New(errs.Invalid, "inspect the built image: %w", err)
	}
	p.Engine.Prune(ctx, b.app, b.output)
	return &plugin.Artifact{
		Description: name,
		HostBound:   true,
		Image:       &plugin.Image{Name: name, Digest: built.ID},
		Values:      map[string]string{"image": image.Repository(b.app), "tag": b.tag},
	}, nil
}

// prepare gets the images and buildpacks that the recipe names.
func (b *build) prepare(ctx context.Context, index string) (err error) {
	if b.builder, err = b.engine.builder(ctx, b.Builder); err != nil {
		return err
	}
	finder := finder{engine: b.engine, builder: b.builder, dir: b.app.Dir, index: index, app: b.app}
	if b.order, b.buildpacks, err = finder.findAll(ctx, b.sources); err != nil {
		return err
	}
	if b.run, err = b.engine.runImage(ctx, b.RunImage, b.builder); err != nil {
		return err
	}
	fmt.Fprintf(b.output, "build with %s on %s\n", b.builder.name, b.run.name)
	return nil
}

func (b *build) imageName(tag string) string { return image.Repository(b.app) + ":" + tag }
