package docker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
)

const (
	labelReplicas = "waypoint.replicas" // of a service: the number of its instances when it runs
	restartDelay  = 2 * time.Second     // the swarm has the same one for all restarts
	maxSwarmName  = 63
	pinned        = "node.id==" // begins the placement constraint of a service with volumes

	machineTemplate = plugin.EnvMachine + "={{.Node.Hostname}}" // a variable that the swarm fills in for each task
)

// newService returns the service for a new deployment. It has no replicas yet, so that a
// version that excludes it can be stopped first.
func (e *engine) newService(ctx context.Context, req *plugin.DeployRequest, body *Body, l *launch, image string) (*swarm.ServiceSpec, error) {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return nil, err
	}
	limits, err := body.resources()
	if err != nil {
		return nil, err
	}
	settings, err := e.settings(ctx)
	if err != nil {
		return nil, err
	}
	placement := &swarm.Placement{}
	if body.node != "" {
		placement.Constraints = []string{pinned + body.node}
	}
	grace, delay, none := stopTimeout*time.Second, restartDelay, uint64(0)
	own := maps.Clone(l.labels)
	own[labelReplicas] = strconv.Itoa(*body.Replicas)
	spec := &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: swarmName(containerName(req)), Labels: own},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &none}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image: image, Command: l.entrypoint, Args: l.command, Env: literal(l.env), Labels: l.labels, User: body.User, ReadOnly: body.ReadOnly,
				Hostname: hostname(req.App.Name, "{{.Task.Slot}}"), Mounts: mounts, StopGracePeriod: &grace,
			},
			Resources:     &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: limits.NanoCPUs, MemoryBytes: limits.Memory}},
			RestartPolicy: &swarm.RestartPolicy{Condition: body.restartCondition(), Delay: &delay},
			Placement:     placement,
		},
	}
	if c := spec.TaskTemplate.ContainerSpec; req.Entrypoint.Binary != nil {
		c.Env, c.Healthcheck = append(c.Env, machineTemplate), noHealthcheck()
	} else {
		c.Healthcheck = startupHealthcheck()
	}
	for _, name := range slices.Sorted(maps.Keys(req.Hosts)) {
		spec.TaskTemplate.ContainerSpec.Hosts = append(spec.TaskTemplate.ContainerSpec.Hosts, req.Hosts[name]+" "+name)
	}
	if limits := logLimits(settings); limits.Type != "" {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: limits.Type, Options: limits.Config}
	}
	requireVolumes(spec)
	aliases := append([]string{objectName(req.App.Name)}, body.tuning().Aliases...)
	for _, name := range append(body.ownNetworks(overlayName(req.App)), body.Networks...) {
		spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: name, Aliases: aliases})
	}
	return spec, body.tuning().applyToTask(&spec.TaskTemplate, e.ClientVersion())
}

// noHealthcheck switches off an image's HEALTHCHECK where the cluster checks the instances itself. The swarm
// would kill those that fail it, and keep their names from resolving until they pass.
func noHealthcheck() *container.HealthConfig { return &container.HealthConfig{Test: []string{"NONE"}} }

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

// literal escapes what the swarm would take for templates in the values of variables.
func literal(env []string) []string {
	escaped := slices.Clone(env)
	for i, entry := range escaped {
		escaped[i] = strings.ReplaceAll(entry, "{{", `{{"{{"}}`)
	}
	return escaped
}

// swarmName makes a name of objectName one that swarms accept, too.
func swarmName(name string) string {
	name = strings.ReplaceAll(name, ".", "-")
	if len(name) <= maxSwarmName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	end := "-" + hex.EncodeToString(sum[:4])
	return name[:maxSwarmName-len(end)] + end
}

// has returns the source of a mount that the service has too, or "". All apps share volumes, but
// the same directory of another app may well be on another machine.
func (s *service) has(app plugin.App, mounts []mount.Mount) string {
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

// uses reports whether the service has a volume.
func (s *service) uses(volume string) bool {
	return s.has(plugin.App{}, []mount.Mount{{Type: mount.TypeVolume, Source: volume}}) != ""
}

// node returns the ID of the node that the service must run on, or "".
func (s *service) node() string {
	if s.Spec.TaskTemplate.Placement != nil {
		for _, constraint := range s.Spec.TaskTemplate.Placement.Constraints {
			if id, ok := strings.CutPrefix(constraint, pinned); ok {
				return id
			}
		}
	}
	return ""
}
