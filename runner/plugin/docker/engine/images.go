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

// Images is the engine for the registry "docker", which pushes images that are in the engine.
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

// savedImage is an archive that the engine sends.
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
	// The engine answers before it has read the archive: errors are among its messages.
	for messages := json.NewDecoder(loaded); ; {
		var message struct{ Error, Stream string }
		err := messages.Decode(&message)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && message.Error != "" {
			err = errors.New(message.Error)
		}
		if err == nil && strings.HasPrefix(message.Stream, unpackFailure) {
			err = errors.New(strings.TrimSpace(message.Stream))
		}
		if err != nil {
			return errs.New(errs.Invalid, "load the image: %w", err)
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

// InRegistry reports whether the registry in an image's name is known to have the image that the engine has by that name.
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
	found := registry.Settings{Mirrors: info.RegistryConfig.Mirrors, InsecureNetworks: info.RegistryConfig.InsecureRegistryCIDRs}
	for host, index := range info.RegistryConfig.IndexConfigs {
		if index != nil && !index.Secure {
			found.InsecureHosts = append(found.InsecureHosts, host)
		}
	}
	return found, nil
}
