// Package pack is the builder "pack": it makes a container image of an app's sources with Cloud Native
// Buildpacks, without a Dockerfile.
//
// It is a platform in the terms of their specification. The builder image's creator runs in a container
// that has neither privileges, nor the engine's socket, nor logins. It writes an OCI layout, which this
// package loads into the engine. The package must not know how images are pushed or run.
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
	// InRegistry reports whether the registry in an image's name is known to have the image that the engine has by that name.
	InRegistry(ctx context.Context, name string) bool
	// Prune removes old builds of an app.
	Prune(ctx context.Context, app plugin.App, output io.Writer)
}

// Builder is the builder "pack".
type Builder struct {
	Engine Engine
	Index  string // URL of the buildpack registry's index; default: the public one
}

var (
	_ plugin.Builder      = Builder{}
	_ plugin.Configurable = Builder{}
)

// Body is the body of use "pack". Its attributes override the app's project.toml.
type Body struct {
	Builder           string            `hcl:"builder,optional"`            // the image with the buildpacks; default: heroku/builder:24
	Buildpacks        []string          `hcl:"buildpacks,optional"`         // exactly these, in this order: IDs, folders, archives or images; default: those of the builder that detect the app
	StaticEnvironment map[string]string `hcl:"static_environment,optional"` // variables for the buildpacks; the app does not get them
	Ignore            []string          `hcl:"ignore,optional"`             // files to leave out, as patterns of .gitignore
	ProcessType       string            `hcl:"process_type,optional"`       // what the image starts, such as "worker" of a Procfile; default: what the buildpacks choose, or web
	RunImage          string            `hcl:"run_image,optional"`          // the base of the image; default: the one that the builder names
	NoCache           bool              `hcl:"no_cache,optional"`           // use nothing of earlier builds
}

// NewBody implements plugin.Configurable.
func (Builder) NewBody() any { return &Body{} }

// build is one build of an app.
type build struct {
	*recipe
	app    plugin.App
	tag    string // of the new image
	engine *engine
	output io.Writer

	builder    *builderImage
	run        *runImage
	order      order // nil: that of the builder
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
	b := &build{recipe: r, app: req.App, tag: ids.New(), output: req.Output, engine: &engine{c, p.Engine, image.BuildID(req.App), req.Output}}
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
	b.cleanUp(ctx, !b.NoCache) // after a runner that was killed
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
		Description: name, HostBound: true, Image: &plugin.Image{Name: name, Digest: built.ID},
		Values: map[string]string{"image": image.Repository(b.app), "tag": b.tag},
	}, nil
}

// prepare gets the images and buildpacks that the recipe names.
func (b *build) prepare(ctx context.Context, index string) (err error) {
	if b.builder, err = b.engine.builder(ctx, b.Builder); err != nil {
		return err
	}
	finder := finder{engine: b.engine, builder: b.builder, dir: b.app.Dir, index: index}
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
