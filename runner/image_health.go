package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker"
)

// These are the defaults of a HEALTHCHECK in Docker.
const (
	imageHealthInterval = 30 * time.Second
	imageHealthTimeout  = 30 * time.Second
	imageHealthRetries  = 3
)

// adoptImageHealth makes the HEALTHCHECK of an artifact's image the app's health check, if its health block says so.
func adoptImageHealth(ctx context.Context, p appPipeline, artifact *plugin.Artifact) error {
	if p.app.Service.GetImageHealth() == nil {
		return nil
	}
	if !runsInDocker(p) {
		return errs.New(errs.Invalid, `image = true in a health block needs the platform "docker": set command instead`)
	}
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	image, err := e.Images.Provide(ctx, artifact, p.Output())
	if err != nil {
		return fmt.Errorf("read the HEALTHCHECK of %s: %w", artifact.Description, err)
	}
	setImageHealth(p.app.Service, image.Config.Healthcheck, image.Config.Shell)
	return nil
}

// imageCheckOf returns the HEALTHCHECK of a deployment's image, and the time that it allows for a start. Without such a
// check, it returns nil and 0.
func imageCheckOf(ctx context.Context, d deployment) (*deploymentpb.HealthCheck, time.Duration) {
	if _, isDocker := d.suspender().(docker.Platform); !isDocker || !d.isHere() {
		return nil, 0
	}
	declared, err := docker.ReadDeclared(ctx, d.describe())
	if err != nil {
		d.Printf("Warning: the HEALTHCHECK of %s does not count: %v\n", d.row.GetApp().GetApp(), err)
		return nil, 0
	}
	service := &deploymentpb.Service{StartTimeout: durationpb.New(time.Second)}
	setImageHealth(service, declared.Healthcheck, declared.Shell)
	if service.GetHealth() == nil {
		return nil, 0
	}
	return service.GetHealth(), service.StartLimit()
}

// setImageHealth sets the health check of a service from the HEALTHCHECK and the SHELL of an image. Both may be nil.
func setImageHealth(service *deploymentpb.Service, check *container.HealthConfig, shell []string) {
	service.Health = nil // A recipe has the check of an earlier image.
	if check == nil || len(check.Test) < 2 {
		return
	}
	command := check.Test[1:]
	if check.Test[0] == "CMD-SHELL" {
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		command = slices.Concat(shell, command)
	}
	given := service.GetImageHealth()
	interval := max(cmp.Or(given.GetInterval().AsDuration(), check.Interval, imageHealthInterval), time.Second)
	timeout := max(cmp.Or(given.GetTimeout().AsDuration(), check.Timeout, imageHealthTimeout), time.Second)
	service.Health = &deploymentpb.HealthCheck{
		Command: command, Interval: durationpb.New(interval), Timeout: durationpb.New(timeout),
		Retries: cmp.Or(given.GetRetries(), uint32(max(check.Retries, 0))),
	}
	untilUnhealthy := check.StartPeriod + time.Duration(cmp.Or(check.Retries, imageHealthRetries))*interval
	service.StartTimeout = durationpb.New(max(service.StartLimit(), untilUnhealthy))
}
