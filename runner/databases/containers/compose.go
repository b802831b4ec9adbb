package containers

import (
	"context"
	"slices"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
)

// These labels are on what Docker Compose has created.
const (
	labelComposeProject = "com.docker.compose.project"
	labelComposeService = "com.docker.compose.service"
	labelComposeVolume  = "com.docker.compose.volume"
)

// FindComposeData names what Docker Compose has left of a service in the engine: one of these volumes of its project,
// or else the service's container, which may have an anonymous volume. It returns "" if there is nothing.
func FindComposeData(ctx context.Context, project, service string, volumes []string) (string, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	ofProject := engine.WithLabels(map[string]string{labelComposeProject: project})
	found, err := e.VolumeList(ctx, client.VolumeListOptions{Filters: ofProject})
	if err != nil {
		return "", errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, v := range found.Items {
		if slices.Contains(volumes, v.Labels[labelComposeVolume]) {
			return "Docker Compose's volume " + v.Name, nil
		}
	}
	list, err := e.Containers(ctx, map[string]string{labelComposeProject: project, labelComposeService: service})
	if err != nil || len(list) == 0 {
		return "", err
	}
	return "Docker Compose's container " + engine.ContainerName(list[0]), nil
}
