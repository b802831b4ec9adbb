package registry

import (
	"context"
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

// open returns the artifact's image, or the index of its images. Their layers are read when they are
// needed; those from an archive or the engine are files in dir then.
func (p Push) open(ctx context.Context, req *plugin.PushRequest, dir string) (remote.Taggable, error) {
	made := req.Artifact
	if made.Image != nil && made.Image.Pushed {
		return p.fetch(ctx, made)
	}
	var archive io.ReadCloser
	var err error
	if path := made.Values["archive"]; path != "" {
		archive, err = os.Open(path)
	} else {
		var name string
		if name, err = engineName(made); err != nil {
			return nil, err
		}
		fmt.Fprintf(req.Output, "read %s from the engine\n", name)
		archive, err = p.Engine.Save(ctx, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read image %s: %w", made.Description, err)
	}
	defer archive.Close()
	content, err := image.AllFromArchive(archive, dir)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read image %s: %w", made.Description, err)
	}
	return content, nil
}

// engineName returns the name of an artifact's image in the engine. The builder "exec" has only
// that.
func engineName(a *plugin.Artifact) (string, error) {
	if a.Image != nil {
		return a.Image.Name, nil
	}
	if name := a.Values["name"]; name != "" {
		return name, nil
	}
	return "", errs.New(errs.Invalid, `use "docker": the build has made %s, not a container image: use "docker" or "files" in the build block`, a.Description)
}

// fetch reads what a registry says about an artifact's image, but no layer.
func (p Push) fetch(ctx context.Context, made *plugin.Artifact) (remote.Taggable, error) {
	i := made.Image
	ref, err := parse("docker", i.Name)
	if err != nil {
		return nil, err
	}
	if i.Digest != "" {
		ref = ref.Context().Digest(i.Digest)
	}
	found, err := access{login: i.Login, insecure: made.Values[insecureValue] == "true", engine: p.Engine}.get(ctx, ref, v1.Platform{})
	if err != nil {
		return nil, err
	}
	var content remote.Taggable
	if found.MediaType.IsIndex() {
		content, err = found.ImageIndex()
	} else {
		content, err = found.Image()
	}
	if err != nil {
		return nil, explain(ctx, "read image", ref, err)
	}
	return content, nil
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
	one, err := found.Image()
	if err != nil {
		return nil, explain(ctx, "read image", ref, err)
	}
	return one, nil
}

// tag gives the image another name in the engine. An image that is not there is loaded into it, from
// an index that for the architecture of this machine.
func (p Push) tag(ctx context.Context, req *plugin.PushRequest, target name.Tag, dir string) (*plugin.Artifact, error) {
	made, old := artifact(target.String(), target, ""), req.Artifact
	made.HostBound, made.Image.Pushed = true, false
	if old.Values["archive"] == "" && (old.Image == nil || !old.Image.Pushed) {
		name, err := engineName(old)
		if err != nil {
			return nil, err
		}
		if old.Image != nil {
			made.Image.Digest, made.Image.Entrypoint = old.Image.Digest, old.Image.Entrypoint
		}
		return made, p.Engine.Tag(ctx, name, made.Image.Name)
	}
	content, err := p.open(ctx, req, dir)
	if err != nil {
		return nil, err
	}
	one, err := forThisMachine(content)
	if err != nil {
		return nil, fmt.Errorf("read image %s: %w", old.Description, err)
	}
	if made.Image.Entrypoint, err = image.Starts(one); err != nil {
		return nil, err
	}
	id, err := one.ConfigName()
	if err != nil {
		return nil, err
	}
	made.Image.Digest = id.String()
	return made, p.load(ctx, target, one, filepath.Join(dir, "archive"))
}

func forThisMachine(content remote.Taggable) (v1.Image, error) {
	index, ok := content.(v1.ImageIndex)
	if !ok {
		return content.(v1.Image), nil
	}
	platform := v1.Platform{OS: "linux", Architecture: runtime.GOARCH}
	found, err := partial.FindImages(index, func(d v1.Descriptor) bool { return d.Platform != nil && d.Platform.Satisfies(platform) })
	if err == nil && len(found) == 0 {
		err = errs.New(errs.Invalid, "there is none for %s", platform)
	}
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// load loads an image into the engine, through an archive.
func (p Push) load(ctx context.Context, target name.Tag, one v1.Image, path string) error {
	if err := tarball.WriteToFile(path, target, one); err != nil {
		return explain(ctx, "read the image for", target, err)
	}
	archive, err := os.Open(path)
	if err != nil {
		return err
	}
	defer archive.Close()
	return p.Engine.Load(ctx, archive)
}
