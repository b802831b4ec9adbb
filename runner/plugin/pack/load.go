package pack

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/errs"
	"waypoint/runner/plugin/image"
)

const (
	launcher   = lifecycleDir + "/launcher"
	processDir = "/cnb/process"
	maxLayers  = 127 // the most layers that Docker engines accept in an image
)

// savedImage is an entry of manifest.json in an archive of "docker save".
type savedImage struct {
	Config           string
	RepoTags, Layers []string
}

// load loads the image that the creator has written in its container into the engine. Buildpacks can write to that
// layout too, so only layers and settings are taken from it, and never the name of the image.
func (b *build) load(ctx context.Context, id string) error {
	config, added, err := b.readLayout(ctx, id)
	if err != nil {
		return errs.New(errs.Invalid, "read the image that builder %s has made: %w", b.builder.name, err)
	}
	if config.Config.Labels == nil {
		config.Config.Labels = map[string]string{}
	}
	config.Config.Labels[image.BuildLabel] = image.BuildID(b.app)
	b.chooseProcess(&config.Config)
	write := func(a *archive) error { return b.writeImage(ctx, a, id, config, added) }
	read := func(r io.Reader) error { return b.engine.images.Load(ctx, r) }
	if err := stream(user{}, write, read); err != nil {
		return errs.New(errs.Invalid, "give the built image to the engine: %w", err)
	}
	return nil
}

// readLayout returns the configuration of the new image, and the layers that it adds to the run image.
func (b *build) readLayout(ctx context.Context, id string) (*v1.ConfigFile, []v1.Descriptor, error) {
	var index v1.IndexManifest
	if err := b.engine.readJSON(ctx, id, newLayout+"/index.json", &index); err != nil {
		return nil, nil, err
	}
	if len(index.Manifests) != 1 {
		return nil, nil, fmt.Errorf("there are %d images instead of one", len(index.Manifests))
	}
	var manifest v1.Manifest
	if err := b.engine.readJSON(ctx, id, blobPath(newLayout, index.Manifests[0].Digest), &manifest); err != nil {
		return nil, nil, err
	}
	var config v1.ConfigFile
	if err := b.engine.readJSON(ctx, id, blobPath(newLayout, manifest.Config.Digest), &config); err != nil {
		return nil, nil, err
	}
	base := b.run.config.RootFS.DiffIDs
	all := config.RootFS.DiffIDs
	beginsWithBase := len(all) >= len(base) && slices.Equal(all[:len(base)], base)
	switch {
	case len(all) != len(manifest.Layers) || !beginsWithBase:
		return nil, nil, fmt.Errorf("it is not based on %s", b.run.name)
	case len(all) > maxLayers:
		return nil, nil, fmt.Errorf("it has %d layers, and at most %d are possible", len(all), maxLayers)
	}
	return &config, manifest.Layers[len(base):], nil
}

// chooseProcess lets an image for which the buildpacks have chosen no process start "web".
func (b *build) chooseProcess(config *v1.Config) {
	if !slices.Equal(config.Entrypoint, []string{launcher}) {
		return
	}
	var metadata struct{ Processes []struct{ Type string } }
	// An image whose label cannot be decoded has no processes.
	_ = json.Unmarshal([]byte(config.Labels["io.buildpacks.build.metadata"]), &metadata)
	var types []string
	for _, p := range metadata.Processes {
		types = append(types, p.Type)
	}
	switch {
	case slices.Contains(types, "web"):
		config.Entrypoint = []string{processDir + "/web"}
	case len(types) > 0:
		fmt.Fprintf(b.output, "the image has no default process: set process_type to one of %q\n", types)
	default:
		fmt.Fprintln(b.output, `the image has no process to start: `+
			`add a Procfile with "web: COMMAND", or set command in the deploy block`)
	}
}

// writeImage writes an archive like that of "docker save".
func (b *build) writeImage(
	ctx context.Context, a *archive, id string, config *v1.ConfigFile, added []v1.Descriptor,
) (err error) {
	saved := savedImage{Config: "config.json", RepoTags: []string{b.imageName(b.tag)}}
	if saved.Layers, err = b.writeRunLayers(ctx, a); err != nil {
		return fmt.Errorf("read run image %s: %w", b.run.name, err)
	}
	for i, layer := range added {
		name := fmt.Sprintf("layer%d", i)
		saved.Layers = append(saved.Layers, name)
		addLayer := func(header *tar.Header, content io.Reader) error { return a.add(name, header, content) }
		if err := b.engine.readFile(ctx, id, blobPath(newLayout, layer.Digest), addLayer); err != nil {
			return fmt.Errorf("read layer %s: %w", layer.Digest, err)
		}
	}
	for name, content := range map[string]any{saved.Config: config, "manifest.json": []savedImage{saved}} {
		text, err := json.Marshal(content)
		if err != nil {
			return err
		}
		if err := a.addText(name, text); err != nil {
			return err
		}
	}
	return nil
}

// writeRunLayers adds the layers of the run image, and returns their names. An engine with containerd's image store
// needs these layers in the archive although it already has them.
func (b *build) writeRunLayers(ctx context.Context, a *archive) ([]string, error) {
	if b.run.remote != nil {
		return writeLayers(a, b.run.remote)
	}
	content, err := b.engine.ImageSave(ctx, []string{b.run.ID})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	var images []savedImage
	err = walkArchive(content, func(header *tar.Header, content io.Reader) error {
		switch header.Name {
		case "manifest.json":
			return json.NewDecoder(content).Decode(&images)
		case "index.json", "oci-layout", "repositories":
			// These files describe the run image, not the new image.
			return nil
		}
		return a.add(header.Name, header, content)
	})
	if err != nil {
		return nil, err
	}
	if len(images) != 1 || len(images[0].Layers) != len(b.run.RootFS.Layers) {
		return nil, errors.New("the engine has saved other layers than it has listed")
	}
	return images[0].Layers, nil
}
