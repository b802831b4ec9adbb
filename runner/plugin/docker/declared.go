package docker

import (
	"context"
	"fmt"
	"runtime"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
	"waypoint/runner/plugin/registry"
)

// Declared has the instructions HEALTHCHECK, SHELL and VOLUME of an image. Each may be nil.
type Declared struct {
	Healthcheck *container.HealthConfig
	Shell       []string
	Volumes     map[string]struct{}
}

// ReadDeclared returns what the image of a deployment declares. It pulls nothing.
func ReadDeclared(ctx context.Context, d *plugin.Deployment) (declared *Declared, err error) {
	err = changeInstances(ctx, d, func(found instances) error {
		declared, err = found.declared(ctx)
		return err
	})
	return declared, err
}

// declared asks a container, because containerd's image store may have removed its image.
func (s containerSet) declared(ctx context.Context) (*Declared, error) {
	found, err := s.engine.ContainerInspect(ctx, s.list[0].ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "inspect container %s: %w", engine.ContainerName(s.list[0]), err)
	}
	config := found.Container.Config
	return &Declared{config.Healthcheck, config.Shell, config.Volumes}, nil
}

func (s service) declared(ctx context.Context) (*Declared, error) {
	if own, err := s.Engine.Images.Inspect(ctx, s.image()); err == nil {
		return &Declared{own.Config.Healthcheck, own.Config.Shell, own.Config.Volumes}, nil
	}
	platform := v1.Platform{OS: "linux", Architecture: runtime.GOARCH}
	image, err := registry.Image(ctx, engine.Images{}, "docker", s.image(), platform)
	if err != nil {
		return nil, err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return nil, errs.New(errs.Unavailable, "read image %s: %w", s.image(), err)
	}
	declared := &Declared{Shell: file.Config.Shell, Volumes: file.Config.Volumes}
	if check := file.Config.Healthcheck; check != nil {
		declared.Healthcheck = &container.HealthConfig{
			Test: check.Test, Interval: check.Interval, Timeout: check.Timeout, StartPeriod: check.StartPeriod, Retries: check.Retries,
		}
	}
	return declared, nil
}

// MovedVolume compares the image of a request with that of the serving deployment. If a VOLUME with data is gone, and
// the project file mounts nothing at a new one, it returns both paths. Otherwise they are empty.
func MovedVolume(ctx context.Context, serving *plugin.Deployment, req *plugin.DeployRequest) (from, to string, err error) {
	body, err := decodeBody(req)
	if err != nil {
		return "", "", nil // Plan reports this error.
	}
	e, found, err := openInstances(ctx, serving)
	if err != nil {
		return "", "", err
	}
	defer e.Close()
	if found == nil {
		return "", "", nil
	}
	before, err := found.declared(ctx)
	if err != nil || len(before.Volumes) == 0 {
		return "", "", err
	}
	mounts, err := found.mounts(ctx)
	if err != nil {
		return "", "", err
	}
	image, err := e.Images.Provide(ctx, req.Artifact, req.Output)
	if err != nil {
		return "", "", fmt.Errorf("read the new image: %w", err)
	}
	abandoned := storage.AbandonedVolumes(before.Volumes, image.Config.Volumes, mounts)
	added := body.spec().NewVolumes(before.Volumes, image.Config.Volumes)
	if len(abandoned) == 0 || len(added) == 0 {
		return "", "", nil
	}
	return abandoned[0], added[0], nil
}
