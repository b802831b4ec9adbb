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

	"waypoint/internal/fenced"
	"waypoint/internal/placement"
	"waypoint/internal/rank"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// newServiceSpec returns the service for a new deployment. The service has no replicas yet, so that a version that
// cannot run beside it can be stopped first.
func newServiceSpec(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch, image string,
) (*swarm.ServiceSpec, error) {
	task, err := newContainerSpec(req, body, l, image)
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
	if len(body.spec().LinkedFiles(req)) > 0 {
		task.Mounts = append(task.Mounts, engine.FilesMount())
	}
	labels := maps.Clone(l.labels)
	labels[engine.LabelReplicas] = strconv.Itoa(*body.Replicas)
	restartDelay := engine.RestartDelay
	if req.Entrypoint.Binary != nil && l.restartVariables(req, body) != nil {
		restartDelay = engine.FailoverDelay
	}
	if fencing := fencingOf(labels, body, task.Mounts); fencing != "" {
		task.Labels = maps.Clone(task.Labels)
		task.Labels[fenced.Label] = fencing
		if fencing == fenced.Always {
			restartDelay = fenced.StartDelay
		}
	}
	var noReplicas uint64
	spec := &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: engine.SwarmName(containerName(req)), Labels: labels},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &noReplicas}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR, Ports: udpOfService(req.Ports)},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: task,
			Resources: &swarm.ResourceRequirements{
				Limits: &swarm.Limit{NanoCPUs: limits.NanoCPUs, MemoryBytes: limits.Memory},
			},
			RestartPolicy: &swarm.RestartPolicy{
				Condition: l.restartCondition(), Delay: &restartDelay, MaxAttempts: l.maxAttempts(),
			},
			Placement: &swarm.Placement{Constraints: constraintsFor(req.App, body, task.Mounts), Preferences: engine.AcrossZones()},
		},
	}
	if logs := engine.LogLimits(settings); logs.Type != "" {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: logs.Type, Options: logs.Config}
	}
	engine.RequireVolumes(spec)
	if err := engine.BindSubpaths(ctx, spec, req.Known.Copies); err != nil {
		return nil, err
	}
	aliases := append([]string{engine.ObjectName(req.App.Name)}, body.tuning().Aliases...)
	for _, name := range append(body.ownNetworks(req.App), body.Networks...) {
		attachment := swarm.NetworkAttachmentConfig{Target: name, Aliases: aliases}
		spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, attachment)
	}
	if err := body.tuning().applyToTask(&spec.TaskTemplate, e.ClientVersion()); err != nil {
		return nil, err
	}
	engine.LimitPreviewTask(req.App, settings, spec.TaskTemplate.Resources, req.Output)
	return spec, nil
}

// newContainerSpec returns the container of each task of a new deployment.
func newContainerSpec(req *plugin.DeployRequest, body *Body, l *launch, image string) (*swarm.ContainerSpec, error) {
	mounts, err := body.spec().Mounts(req.App)
	if err != nil {
		return nil, err
	}
	grace := engine.StopSeconds * time.Second
	spec := &swarm.ContainerSpec{
		Image:           image,
		Command:         l.entrypoint,
		Args:            l.command,
		Env:             engine.EscapeTemplates(l.env),
		Labels:          l.labels,
		User:            body.User,
		ReadOnly:        body.ReadOnly,
		Hostname:        hostname(req.App.Name, "{{.Task.Slot}}"),
		Mounts:          mounts,
		StopGracePeriod: &grace,
		OomScoreAdj:     int64(rank.Of(l.labels).OOMScoreAdj()),
	}
	if req.Entrypoint.Binary != nil {
		spec.Env = append(spec.Env, engine.MachineVariable)
		spec.Env = append(spec.Env, l.restartVariables(req, body)...)
		spec.Healthcheck = engine.NoHealthcheck()
	} else {
		spec.Healthcheck = startupHealthcheck()
	}
	for _, name := range slices.Sorted(maps.Keys(req.Hosts)) {
		spec.Hosts = append(spec.Hosts, req.Hosts[name]+" "+name)
	}
	return spec, nil
}

// startupHealthcheck lets an image's HEALTHCHECK, if there is one, say when an instance is ready, but never that the
// instance is unhealthy. The engine takes the other fields from the image.
func startupHealthcheck() *container.HealthConfig {
	return &container.HealthConfig{Retries: math.MaxInt32}
}

// restartCondition is restartPolicy for a service.
func (l *launch) restartCondition() swarm.RestartPolicyCondition {
	switch l.restart {
	case "on-failure":
		return swarm.RestartPolicyConditionOnFailure
	case "never":
		return swarm.RestartPolicyConditionNone
	}
	return swarm.RestartPolicyConditionAny
}

// maxAttempts returns the limit of restarts for a service, or nil if there is none.
func (l *launch) maxAttempts() *uint64 {
	if l.maxRestarts == 0 {
		return nil
	}
	return new(uint64(l.maxRestarts))
}

// constraintsFor returns the placement constraints of a new service.
func constraintsFor(app plugin.App, body *Body, mounts []mount.Mount) []string {
	rules := slices.Clone(body.Placement)
	for _, host := range app.LeakyHosts {
		rules = append(rules, placement.Rule{Key: placement.KeyName, Value: host, Negated: true}.String())
	}
	constraints := append(engine.Constraints(body.plan.Node, mounts), engine.PlacementConstraints(rules)...)

	// Any other service may have no place but a machine that is impaired. That one may lack the rules for offline apps.
	if len(constraints) == 0 || app.Offline {
		constraints = append(constraints, engine.NotOnLostNodes)
	}
	return constraints
}
