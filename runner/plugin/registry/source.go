package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"waypoint/errs"
	"waypoint/internal/allowance"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// Engine is a container engine with images by name. Archives are like those of "docker save".
type Engine interface {
	SettingsReader
	Save(ctx context.Context, name string) (io.ReadCloser, error)
	Load(ctx context.Context, archive io.Reader) error
	Tag(ctx context.Context, name, additional string) error
}

// open returns the artifact's image, or the index of its images. Layers in a registry are read only when they are
// needed. Layers from an archive or from the engine are written to files in dir.
func (p Push) open(ctx context.Context, req *plugin.PushRequest, dir string) (remote.Taggable, error) {
	built := req.Artifact
	if built.Image != nil && built.Image.Pushed {
		return p.fetch(ctx, built)
	}
	var archive io.ReadCloser
	var err error
	if path := built.Values["archive"]; path != "" {
		archive, err = os.Open(path)
	} else {
		var name string
		if name, err = engineName(built); err != nil {
			return nil, err
		}
		fmt.Fprintf(req.Output, "read %s from the engine\n", name)
		archive, err = p.Engine.Save(ctx, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read image %s: %w", built.Description, err)
	}
	defer archive.Close()
	content, err := image.AllFromArchive(archive, dir)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read image %s: %w", built.Description, err)
	}
	return content, nil
}

// engineName returns the name of an artifact's image in the engine. An artifact of the builder "exec" has nothing but
// that name.
func engineName(a *plugin.Artifact) (string, error) {
	if a.Image != nil {
		return a.Image.Name, nil
	}
	if name := a.Values["name"]; name != "" {
		return name, nil
	}
	return "", errs.New(errs.Invalid, `use "docker": the build has made %s, not a container image: `+
		`use "docker" or "files" in the build block`, a.Description)
}

// fetch reads what a registry says about an artifact's image, but no layer.
func (p Push) fetch(ctx context.Context, built *plugin.Artifact) (remote.Taggable, error) {
	i := built.Image
	ref, err := parse("docker", i.Name)
	if err != nil {
		return nil, err
	}
	if i.Digest != "" {
		ref = ref.Context().Digest(i.Digest)
	}
	source := access{login: i.Login, insecure: built.Values[insecureValue] == "true", engine: p.Engine}
	found, err := source.get(ctx, ref, v1.Platform{})
	if err != nil {
		return nil, err
	}
	content, err := contentOf(found)
	if err != nil {
		return nil, explain(ctx, "read image", ref, err)
	}
	return content, nil
}

// contentOf returns the image or the index that a registry has described.
func contentOf(found *remote.Descriptor) (remote.Taggable, error) {
	if found.MediaType.IsIndex() {
		return found.ImageIndex()
	}
	return found.Image()
}

// Image returns an image for a platform. Its layers are read when they are needed, with the logins
// of the Docker CLI. use is the plugin, for messages; engine may be nil.
func Image(ctx context.Context, engine SettingsReader, use, image string, platform v1.Platform) (v1.Image, error) {
	ref, err := parse(use, image)
	if err != nil {
		return nil, err
	}
	found, err := access{engine: engine}.get(ctx, ref, platform)
	if err != nil {
		return nil, err
	}
	single, err := found.Image()
	if err != nil {
		return nil, explain(ctx, "read image", ref, err)
	}
	return single, nil
}

// tag gives the image another name in the engine. If the image is in an archive or a registry, it is first loaded into
// the engine. Of an index, only the image for this machine's architecture is loaded.
func (p Push) tag(ctx context.Context, req *plugin.PushRequest, target name.Tag, dir string) (*plugin.Artifact, error) {
	// All projects trust names such as "postgres:17". The tags of a preview have a prefix, and cannot be such names.
	if req.App.Preview == nil && req.App.Forbids(allowance.RunnerUser) {
		return nil, req.App.Refuse(allowance.RunnerUser, "the name "+target.String()+" in the runner's Docker engine")
	}
	old := req.Artifact
	tagged := artifact(target.String(), target, "")
	tagged.HostBound = true
	tagged.Image.Pushed = false
	inRegistry := old.Image != nil && old.Image.Pushed
	if old.Values["archive"] == "" && !inRegistry {
		name, err := engineName(old)
		if err != nil {
			return nil, err
		}
		if old.Image != nil {
			tagged.Image.Digest = old.Image.Digest
			tagged.Image.Entrypoint = old.Image.Entrypoint
		}
		return tagged, p.Engine.Tag(ctx, name, tagged.Image.Name)
	}
	content, err := p.open(ctx, req, dir)
	if err != nil {
		return nil, err
	}
	single, err := forThisMachine(content)
	if err != nil {
		return nil, fmt.Errorf("read image %s: %w", old.Description, err)
	}
	if tagged.Image.Entrypoint, err = image.Starts(single); err != nil {
		return nil, err
	}
	id, err := single.ConfigName()
	if err != nil {
		return nil, err
	}
	tagged.Image.Digest = id.String()
	return tagged, p.load(ctx, target, single, filepath.Join(dir, "archive"))
}

// errNoImage says that an index has no image for a platform.
var errNoImage = errors.New("there is none")

// forThisMachine returns an image as it is, and of an index the image for Linux on this machine's architecture.
func forThisMachine(content remote.Taggable) (v1.Image, error) {
	index, ok := content.(v1.ImageIndex)
	if !ok {
		return content.(v1.Image), nil
	}
	platform := v1.Platform{OS: "linux", Architecture: runtime.GOARCH}
	fits := func(d v1.Descriptor) bool { return d.Platform != nil && d.Platform.Satisfies(platform) }
	found, err := partial.FindImages(index, fits)
	if err == nil && len(found) == 0 {
		err = errs.New(errs.Invalid, "%w for %s", errNoImage, platform)
	}
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// Load reads an artifact's image for this machine from its registry, and loads it into the engine under another name.
func (p Push) Load(ctx context.Context, a *plugin.Artifact, as string) error {
	target, err := name.NewTag(as)
	if err != nil {
		return err
	}
	content, err := p.fetch(ctx, a)
	if err != nil {
		return err
	}
	single, err := forThisMachine(content)
	if err != nil {
		return fmt.Errorf("read image %s: %w", a.Description, err)
	}
	temp, err := statedir.NewTemp("push")
	if err != nil {
		return err
	}
	defer temp.Remove()
	return p.load(ctx, target, single, filepath.Join(temp.Path, "archive"))
}

// load loads an image into the engine, through an archive.
func (p Push) load(ctx context.Context, target name.Tag, single v1.Image, path string) error {
	if err := tarball.WriteToFile(path, target, single); err != nil {
		return explain(ctx, "read the image for", target, err)
	}
	archive, err := os.Open(path)
	if err != nil {
		return err
	}
	defer archive.Close()
	return p.Engine.Load(ctx, archive)
}
