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
	// RestartDelay is how long the swarm waits before it replaces a task that has ended. A swarm has no backoff.
	RestartDelay = 2 * time.Second
	// MachineVariable gives a task the name of its machine. The swarm fills in the template for each task.
	MachineVariable = plugin.EnvMachine + "={{.Node.Hostname}}"

	// pinned begins the placement constraint of a service that must run on one node.
	pinned = "node.id=="
)

// PinnedTo returns the placement constraints with which a service runs only on the node with this ID.
func PinnedTo(node string) []string { return []string{pinned + node} }

const maxSwarmName = 63

// newServiceSpec returns the service for a new deployment. It has no replicas yet, so that a
// version that excludes it can be stopped first.
func newServiceSpec(ctx context.Context, e *Engine, req *plugin.DeployRequest, body *Body, l *launch, image string) (*swarm.ServiceSpec, error) {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return nil, err
	}
	limits, err := ParseResources(body.Resources)
	if err != nil {
		return nil, err
	}
	settings, err := e.Settings(ctx)
	if err != nil {
		return nil, err
	}
	placement := &swarm.Placement{}
	if body.node != "" {
		placement.Constraints = PinnedTo(body.node)
	}
	grace, delay, none := StopSeconds*time.Second, RestartDelay, uint64(0)
	own := maps.Clone(l.labels)
	own[LabelReplicas] = strconv.Itoa(*body.Replicas)
	spec := &swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: SwarmName(containerName(req)), Labels: own},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &none}},
		EndpointSpec: &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image: image, Command: l.entrypoint, Args: l.command, Env: EscapeTemplates(l.env), Labels: l.labels, User: body.User, ReadOnly: body.ReadOnly,
				Hostname: hostname(req.App.Name, "{{.Task.Slot}}"), Mounts: mounts, StopGracePeriod: &grace,
			},
			Resources:     &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: limits.NanoCPUs, MemoryBytes: limits.Memory}},
			RestartPolicy: &swarm.RestartPolicy{Condition: body.restartCondition(), Delay: &delay},
			Placement:     placement,
		},
	}
	if c := spec.TaskTemplate.ContainerSpec; req.Entrypoint.Binary != nil {
		c.Env, c.Healthcheck = append(c.Env, MachineVariable), NoHealthcheck()
	} else {
		c.Healthcheck = startupHealthcheck()
	}
	for _, name := range slices.Sorted(maps.Keys(req.Hosts)) {
		spec.TaskTemplate.ContainerSpec.Hosts = append(spec.TaskTemplate.ContainerSpec.Hosts, req.Hosts[name]+" "+name)
	}
	if limits := LogLimits(settings); limits.Type != "" {
		spec.TaskTemplate.LogDriver = &swarm.Driver{Name: limits.Type, Options: limits.Config}
	}
	RequireVolumes(spec)
	aliases := append([]string{ObjectName(req.App.Name)}, body.tuning().Aliases...)
	for _, name := range append(body.ownNetworks(OverlayName(req.App)), body.Networks...) {
		spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: name, Aliases: aliases})
	}
	return spec, body.tuning().applyToTask(&spec.TaskTemplate, e.ClientVersion())
}

// NoHealthcheck switches off an image's HEALTHCHECK where the cluster checks the instances itself. The swarm
// would kill those that fail it, and keep their names from resolving until they pass.
func NoHealthcheck() *container.HealthConfig { return &container.HealthConfig{Test: []string{"NONE"}} }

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

// EscapeTemplates escapes what the swarm would take for templates in the values of variables.
func EscapeTemplates(env []string) []string {
	escaped := slices.Clone(env)
	for i, entry := range escaped {
		escaped[i] = strings.ReplaceAll(entry, "{{", `{{"{{"}}`)
	}
	return escaped
}

// SwarmName makes a name of objectName one that swarms accept, too.
func SwarmName(name string) string {
	name = strings.ReplaceAll(name, ".", "-")
	if len(name) <= maxSwarmName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	end := "-" + hex.EncodeToString(sum[:4])
	return name[:maxSwarmName-len(end)] + end
}

// commonMount returns the source of a mount that the service has too, or "". All apps share volumes, but
// the same directory of another app may well be on another machine.
func commonMount(s *Service, app plugin.App, mounts []mount.Mount) string {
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

// UsesVolume reports whether the service has a volume.
func (s *Service) UsesVolume(volume string) bool {
	return volume != "" && slices.ContainsFunc(s.Mounts(), func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && m.Source == volume
	})
}

// PinnedNode returns the ID of the node that the service must run on, or "".
func (s *Service) PinnedNode() string {
	if s.Spec.TaskTemplate.Placement != nil {
		for _, constraint := range s.Spec.TaskTemplate.Placement.Constraints {
			if id, ok := strings.CutPrefix(constraint, pinned); ok {
				return id
			}
		}
	}
	return ""
}
