package docker

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// newServiceSpec returns the service for a new deployment. It has no replicas yet, so that a
// version that excludes it can be stopped first.
func newServiceSpec(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch, image string) (*swarm.ServiceSpec, error) {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return nil, err
	}
	limits, err := engine.ParseResources(body.Resources)
	if err != nil {
		return nil, err
	}
	settings, err := e.Settings(ctx)
	if err != nil {
		return nil, err
	}
	placement := &swarm.Placement{}
	if body.node != "" {
		placement.Constraints = engine.PinnedTo(body.node)
	}
	grace, delay, none := engine.StopSeconds*time.Second, engine.RestartDelay, uint64(0)
	own := maps.Clone(l.labels)
	own[engine.LabelReplicas] = strconv.Itoa(*body.Replicas)
	spec := &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: engine.SwarmName(containerName(req)), Labels: own},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &none}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image: image, Command: l.entrypoint, Args: l.command, Env: engine.EscapeTemplates(l.env), Labels: l.labels, User: body.User, ReadOnly: body.ReadOnly,
				Hostname: hostname(req.App.Name, "{{.Task.Slot}}"), Mounts: mounts, StopGracePeriod: &grace,
			},
			Resources:     &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: limits.NanoCPUs, MemoryBytes: limits.Memory}},
			RestartPolicy: &swarm.RestartPolicy{Condition: body.restartCondition(), Delay: &delay},
			Placement:     placement,
		},
	}
	if c := spec.TaskTemplate.ContainerSpec; req.Entrypoint.Binary != nil {
		c.Env, c.Healthcheck = append(c.Env, engine.MachineVariable), engine.NoHealthcheck()
	} else {
		c.Healthcheck = startupHealthcheck()
	}
	for _, name := range slices.Sorted(maps.Keys(req.Hosts)) {
		spec.TaskTemplate.ContainerSpec.Hosts = append(spec.TaskTemplate.ContainerSpec.Hosts, req.Hosts[name]+" "+name)
	}
	if limits := engine.LogLimits(settings); limits.Type != "" {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: limits.Type, Options: limits.Config}
	}
	engine.RequireVolumes(spec)
	aliases := append([]string{engine.ObjectName(req.App.Name)}, body.tuning().Aliases...)
	for _, name := range append(body.ownNetworks(engine.OverlayName(req.App)), body.Networks...) {
		spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: name, Aliases: aliases})
	}
	return spec, body.tuning().applyToTask(&spec.TaskTemplate, e.ClientVersion())
}

// startupHealthcheck lets an image's HEALTHCHECK, if it has one, say when an instance is ready, but never that it is
// unhealthy. The engine takes the other fields from the image.
func startupHealthcheck() *container.HealthConfig {
	return &container.HealthConfig{Retries: math.MaxInt32}
}

// restartCondition is restartPolicy for a service.
func (b *Body) restartCondition() swarm.RestartPolicyCondition {
	switch b.Restart {
	case "on-failure":
		return swarm.RestartPolicyConditionOnFailure
	case "never":
		return swarm.RestartPolicyConditionNone
	}
	return swarm.RestartPolicyConditionAny
}

// commonMount returns the source of a mount that the service has too, or "". All apps share volumes, but
// the same directory of another app may well be on another machine.
func commonMount(s *engine.Service, app plugin.App, mounts []mount.Mount) string {
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil {
		return ""
	}
	ours := true
	for name, value := range appLabels(app) {
		ours = ours && s.Spec.Labels[name] == value
	}
	for _, m := range mounts {
		if (ours || m.Type == mount.TypeVolume) && slices.ContainsFunc(c.Mounts, func(o mount.Mount) bool { return o.Type == m.Type && o.Source == m.Source }) {
			return m.Source
		}
	}
	return ""
}
