package pack

import (
	"archive/tar"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"

	"github.com/containerd/errdefs"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"waypoint/errs"
	dockerengine "waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// Label is the label of the containers and volumes of an app's builds. Its value is image.BuildID.
const Label = "waypoint.pack"

// engine is a connection to the Docker engine for one build.
type engine struct {
	*client.Client
	images  Engine
	app     plugin.App
	buildID string
	output  io.Writer
}

// engineImage is an image in the engine.
type engineImage struct {
	image.InspectResponse
	// name is the name by which the image was found.
	name string
	// remote is the same image in its registry. It is set only if the engine cannot save the image. See
	// describeIncomplete.
	remote v1.Image
}

// decodeLabel decodes a label that has JSON.
func (i *engineImage) decodeLabel(name string, target any) error {
	if i.Config == nil || i.Config.Labels[name] == "" {
		return fmt.Errorf("it has no label %s", name)
	}
	if err := json.Unmarshal([]byte(i.Config.Labels[name]), target); err != nil {
		return fmt.Errorf("label %s: %w", name, err)
	}
	return nil
}

// provide makes sure that the engine has an image, and returns it. The image is for the platform of the image like, or
// for that of the engine if like is nil. An image that was pulled before is pulled again, because builders and run
// images get security updates under the same tag.
func (e *engine) provide(ctx context.Context, name string, like *engineImage) (*engineImage, error) {
	found, err := e.ImageInspect(ctx, name)
	if err != nil && !errdefs.IsNotFound(err) {
		return nil, errs.New(errs.Invalid, "inspect image %q: %w", name, err)
	}
	present := err == nil
	if !present || e.wasPulled(ctx, name, found.InspectResponse) {
		if err := e.pull(ctx, name, like); err != nil {
			if !present || ctx.Err() != nil {
				return nil, errs.New(errs.Invalid, "pull image %s: %w", name, err)
			}
			fmt.Fprintf(e.output, "use the engine's copy of %s, which may be outdated: %v\n", name, err)
		}
		if found, err = e.ImageInspect(ctx, name); err != nil {
			return nil, errs.New(errs.Invalid, "inspect image %s: %w", name, err)
		}
	}
	provided := &engineImage{InspectResponse: found.InspectResponse, name: name}
	store := dockerengine.ImageStore{Client: e.Client}
	if store.IsIncomplete(ctx, found.InspectResponse) {
		if err := e.describeIncomplete(ctx, provided, like); err != nil {
			return nil, errs.New(errs.Invalid,
				"the engine has image %s only in part, so its registry must provide the rest: %w", name, err)
		}
	}
	if provided.Config != nil {
		if err := dockerengine.AdmitLabels(e.app, provided.Config.Labels); err != nil {
			return nil, fmt.Errorf("image %s: %w", name, err)
		}
	}
	return provided, nil
}

func (e *engine) pull(ctx context.Context, name string, like *engineImage) error {
	login, err := registry.JobLogin(ctx, name, &plugin.Artifact{})
	if err != nil {
		return err
	}
	options := client.ImagePullOptions{RegistryAuth: login}
	if like != nil {
		options.Platforms = []ocispec.Platform{{OS: like.Os, Architecture: like.Architecture}}
	}
	fmt.Fprintf(e.output, "pull %s\n", name)
	pull, err := e.ImagePull(ctx, name, options)
	if err == nil {
		err = pull.Wait(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w%s", err, plugin.PullHint(ctx, err.Error()))
	}
	return nil
}

func (e *engine) labels() map[string]string { return map[string]string{Label: e.buildID} }

// copyFolder copies a folder of an image to the same place in a container. Nothing of the image runs.
func (e *engine) copyFolder(ctx context.Context, from *engineImage, folder, to string) error {
	holder, err := e.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: &container.Config{Image: from.ID, Entrypoint: []string{"/none"}, Labels: e.labels()},
	})
	var files client.CopyFromContainerResult
	if err == nil {
		files, err = e.CopyFromContainer(ctx, holder.ID, client.CopyFromContainerOptions{SourcePath: folder})
	}
	if err == nil {
		defer files.Content.Close()
		options := client.CopyToContainerOptions{DestinationPath: path.Dir(folder), Content: files.Content}
		_, err = e.CopyToContainer(ctx, to, options)
	}
	if err != nil {
		return errs.New(errs.Invalid, "copy %s of image %s: %w", folder, from.name, err)
	}
	return nil
}

// readFile visits a regular file of a container.
func (e *engine) readFile(ctx context.Context, id, file string, fn visit) error {
	found, err := e.CopyFromContainer(ctx, id, client.CopyFromContainerOptions{SourcePath: file})
	if err != nil {
		return err
	}
	defer found.Content.Close()
	content := tar.NewReader(found.Content)
	header, err := content.Next()
	if err != nil {
		return err
	}
	if header.Typeflag != tar.TypeReg {
		return fmt.Errorf("%s is not a file", file)
	}
	return fn(header, content)
}

// readJSON decodes a file of a container.
func (e *engine) readJSON(ctx context.Context, id, file string, target any) error {
	return e.readFile(ctx, id, file, func(header *tar.Header, content io.Reader) error {
		if header.Size > maxText {
			return fmt.Errorf("%s has more than %d bytes", file, maxText)
		}
		return json.NewDecoder(content).Decode(target)
	})
}
