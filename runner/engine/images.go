package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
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

// pushedDigest matches the message with which an engine ends a push.
var pushedDigest = regexp.MustCompile(`digest: (sha256:[0-9a-f]{64})`)

// PushBuilt pushes an image to a registry that needs no login, and returns the digest of its manifest. It refuses an image
// without the label of a build, because only that label lets a registry remove the manifest with its workspace.
func (Images) PushBuilt(ctx context.Context, name, target string, output io.Writer) (digest string, err error) {
	e, err := Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	found, err := e.ImageInspect(ctx, name)
	// An image without another tag would be deleted together with the target.
	if err != nil || found.Config == nil || found.Config.Labels[image.BuildLabel] == "" || len(found.RepoTags) == 0 {
		return "", errs.New(errs.Unimplemented, "%s is not the result of a build", name)
	}
	if _, err := e.ImageTag(ctx, client.ImageTagOptions{Source: found.ID, Target: target}); err != nil {
		return "", fmt.Errorf("tag image %s: %w", name, err)
	}
	defer func() { _, _ = e.ImageRemove(context.WithoutCancel(ctx), target, client.ImageRemoveOptions{}) }()
	fmt.Fprintf(output, "the engine pushes the new layers of %s\n", name)
	const noLogin = "e30=" // Older engines need a login, so this is "{}" in base64.
	messages, err := e.ImagePush(ctx, target, client.ImagePushOptions{RegistryAuth: noLogin})
	if err != nil {
		return "", err
	}
	defer messages.Close()
	for message, err := range messages.JSONMessages(ctx) {
		if err != nil {
			return "", err
		}
		if message.Error != nil {
			return "", errors.New(message.Error.Message)
		}
		if match := pushedDigest.FindStringSubmatch(message.Status); match != nil {
			digest = match[1]
		}
	}
	if digest == "" {
		return "", errors.New("the engine has named no digest")
	}
	return digest, nil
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
