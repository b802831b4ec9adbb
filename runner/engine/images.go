package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// Images gives other plugins, and the runner's registry, the images of this machine's engine. Unlike ImageStore it
// needs no connection: each method connects by itself, so a machine needs Docker only when a method is called.
type Images struct{}

// Save returns an archive with an image.
func (Images) Save(ctx context.Context, name string) (io.ReadCloser, error) {
	e, err := Connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := e.Images.checkComplete(ctx, name); err != nil {
		e.Close()
		return nil, err
	}
	saved, err := e.ImageSave(ctx, []string{name})
	if err != nil {
		e.Close()
		return nil, errs.New(errs.Invalid, "save image %s: %w", name, err)
	}
	return &savedImage{saved, e}, nil
}

// savedImage is an archive that the engine sends. Closing it closes the connection to the engine too.
type savedImage struct {
	io.ReadCloser
	engine *Engine
}

func (s *savedImage) Close() error {
	defer s.engine.Close()
	return s.ReadCloser.Close()
}

// Load adds the image in an archive to the engine.
func (Images) Load(ctx context.Context, archive io.Reader) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	return e.Images.load(ctx, archive)
}

// Tag gives an image an additional name.
func (Images) Tag(ctx context.Context, name, additional string) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	if _, err := e.ImageTag(ctx, client.ImageTagOptions{Source: name, Target: additional}); err != nil {
		return errs.New(errs.Invalid, "tag image %s as %s: %w", name, additional, err)
	}
	return nil
}

// unpackFailure begins the ordinary message with which containerd's image store reports an image that it has kept but
// cannot run, for example because the disk is full.
const unpackFailure = "Error unpacking image"

// load loads an image from an archive in the format of "docker save".
func (s ImageStore) load(ctx context.Context, archive io.Reader) error {
	loaded, err := s.ImageLoad(ctx, archive, client.ImageLoadWithQuiet(true))
	if err != nil {
		return errs.New(errs.Invalid, "load the image: %w", err)
	}
	defer loaded.Close()
	// The engine answers before it has read the archive, so its errors are among the messages of the answer.
	messages := json.NewDecoder(loaded)
	for {
		var message struct{ Error, Stream string }
		err := messages.Decode(&message)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return errs.New(errs.Invalid, "load the image: %w", err)
		case message.Error != "":
			return errs.New(errs.Invalid, "load the image: %s", message.Error)
		case strings.HasPrefix(message.Stream, unpackFailure):
			return errs.New(errs.Invalid, "load the image: %s", strings.TrimSpace(message.Stream))
		}
	}
}

// Connect returns a client of the engine, for builders that run containers. The caller closes it.
func (Images) Connect(ctx context.Context) (*client.Client, error) {
	e, err := Connect(ctx)
	if err != nil {
		return nil, err
	}
	return e.Client, nil
}

// InRegistry reports whether the registry in an image's name is known to have the same image as the engine.
func (Images) InRegistry(ctx context.Context, name string) bool {
	e, err := Connect(ctx)
	if err != nil {
		return false
	}
	defer e.Close()
	found, err := e.Images.Inspect(ctx, name)
	return err == nil && e.Images.inRegistry(ctx, found, &plugin.Artifact{})
}

// Prune removes old images of an app, as after a build of a Dockerfile.
func (Images) Prune(ctx context.Context, app plugin.App, output io.Writer) {
	e, err := Connect(ctx)
	if err != nil {
		fmt.Fprintf(output, "old images stay: %v\n", err)
		return
	}
	defer e.Close()
	e.Images.Prune(ctx, app, output)
}

// RegistrySettings returns the engine's registry-mirrors and insecure-registries.
func (Images) RegistrySettings(ctx context.Context) (registry.Settings, error) {
	e, err := Connect(ctx)
	if err != nil {
		return registry.Settings{}, err
	}
	defer e.Close()
	info, err := e.Settings(ctx)
	if err != nil || info.RegistryConfig == nil {
		return registry.Settings{}, err
	}
	config := info.RegistryConfig
	found := registry.Settings{Mirrors: config.Mirrors, InsecureNetworks: config.InsecureRegistryCIDRs}
	for host, index := range config.IndexConfigs {
		if index != nil && !index.Secure {
			found.InsecureHosts = append(found.InsecureHosts, host)
		}
	}
	return found, nil
}
