package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// StopSeconds is the time between SIGTERM and SIGKILL. The entrypoint kills its command after 25 seconds.
const StopSeconds = 30

const maxHostname = 63

// template is what the containers of a deployment have in common.
type template struct {
	name     string // of the containers, without their number
	config   container.Config
	host     container.HostConfig
	networks []string // to connect to; none: that of the machine
}

// newTemplate returns the template for a new deployment. It uses the image by its name, so that
// "docker ps" shows that.
func newTemplate(req *plugin.DeployRequest, body *Body, l *launch, image string) (*template, error) {
	mounts, err := body.mounts(req.App)
	if err != nil {
		return nil, err
	}
	limits, err := ParseResources(body.Resources)
	if err != nil {
		return nil, err
	}
	timeout := StopSeconds
	t := &template{
		name: containerName(req),
		config: container.Config{
			Image: image, Entrypoint: l.entrypoint, Cmd: l.command, Env: l.env, Labels: l.labels, User: body.User, StopTimeout: &timeout,
		},
		host: container.HostConfig{
			Mounts: mounts, Resources: limits, RestartPolicy: body.restartPolicy(), ReadonlyRootfs: body.ReadOnly, NetworkMode: network.NetworkHost,
		},
	}
	body.tuning().applyToContainer(&t.config, &t.host)
	if !l.hostNetwork {
		t.networks = append(body.ownNetworks(NetworkName(req.App)), body.Networks...)
	}
	return t, nil
}

// containerName returns a name that is unique in the engine, because clusters that were made
// anew count from v1 again.
func containerName(req *plugin.DeployRequest) string {
	id := strings.ToLower(req.ID[max(0, len(req.ID)-6):])
	return ObjectName(req.App.Project, req.App.Name, fmt.Sprintf("v%d", req.Sequence), id)
}

// ObjectName joins names to one that engines accept.
func ObjectName(parts ...string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', strings.ContainsRune("_.-", r):
			return r
		}
		return '-'
	}, strings.Join(parts, "-"))
}

// hostname returns the hostname of an instance. It stays the same in all versions: some databases name
// their files after it.
func hostname(app, number string) string {
	app = ObjectName(app)
	return app[:min(len(app), maxHostname-len("-")-len(strconv.Itoa(maxReplicas)))] + "-" + number
}

// create creates the container with a number, from 1, and returns its ID.
func (t *template) create(ctx context.Context, e *Engine, number int) (string, error) {
	config, host := t.config, t.host
	config.Labels = maps.Clone(config.Labels)
	config.Labels[LabelInstance] = strconv.Itoa(number)
	app := ObjectName(config.Labels[LabelApp])
	config.Hostname = cmp.Or(config.Labels[labelHostname], hostname(app, strconv.Itoa(number)))
	aliases := strings.Fields(app + " " + strings.ReplaceAll(config.Labels[labelAliases], ",", " "))
	options := client.ContainerCreateOptions{Name: t.name + "-" + strconv.Itoa(number), Config: &config, HostConfig: &host}
	if len(t.networks) == 0 {
		host.ExtraHosts = append(slices.Clip(host.ExtraHosts), config.Hostname+":127.0.0.1") // some programs look up their hostname
	} else {
		host.NetworkMode = container.NetworkMode(t.networks[0])
		options.NetworkingConfig = &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{t.networks[0]: {Aliases: aliases}}}
	}
	created, err := e.CreateContainer(ctx, options)
	if err != nil {
		return "", errs.New(errs.Invalid, "create container %s: %s", options.Name, onMachine(err.Error(), machineName(ctx, e)))
	}
	for _, name := range t.networks[min(1, len(t.networks)):] {
		_, err := e.NetworkConnect(ctx, name, client.NetworkConnectOptions{
			Container: created.ID, EndpointConfig: &network.EndpointSettings{Aliases: aliases},
		})
		if err != nil {
			return "", errs.New(errs.Invalid, "connect container %s to network %s: %w", options.Name, name, err)
		}
	}
	return created.ID, nil
}

// WithLabels returns the filter for objects with these labels.
func WithLabels(labels map[string]string) client.Filters {
	filters := client.Filters{}
	for name, value := range labels {
		filters.Add("label", name+"="+value)
	}
	return filters
}

// Containers returns the containers with these labels, running or not, by their number. Those of services
// are not among them: the swarm looks after them.
func (e *Engine) Containers(ctx context.Context, labels map[string]string) ([]container.Summary, error) {
	found, err := e.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: WithLabels(labels)})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list containers: %w", err)
	}
	list := slices.DeleteFunc(found.Items, func(c container.Summary) bool { return c.Labels[LabelTask] != "" })
	slices.SortFunc(list, func(a, b container.Summary) int { return InstanceNumber(a) - InstanceNumber(b) })
	return list, nil
}

// InstanceNumber returns the number of a container in its deployment, from 1.
func InstanceNumber(c container.Summary) int {
	n, err := strconv.Atoi(c.Labels[LabelInstance])
	if err != nil {
		return 0
	}
	return n
}

// ContainerName returns the name of a container for messages.
func ContainerName(c container.Summary) string {
	if len(c.Names) == 0 {
		return c.ID
	}
	return strings.TrimPrefix(c.Names[0], "/")
}

// IsRunning reports whether a container runs, or the engine is about to start it again.
func IsRunning(c container.Summary) bool {
	return c.State == container.StateRunning || c.State == container.StateRestarting || c.State == container.StatePaused
}

// StartContainers starts containers that do not run.
func (e *Engine) StartContainers(ctx context.Context, list []container.Summary) error {
	return Each(list, func(c container.Summary) error {
		if _, err := e.ContainerStart(ctx, c.ID, client.ContainerStartOptions{}); err != nil {
			return errs.New(errs.Invalid, "start container %s: %w", ContainerName(c), err)
		}
		if c.Labels[LabelNames] != "" {
			ownHosts(ctx, e, c.ID)
		}
		return nil
	})
}

// StopContainers stops containers and waits until they have ended. It ignores those that are gone.
func (e *Engine) StopContainers(ctx context.Context, list []container.Summary) error {
	return Each(list, func(c container.Summary) error {
		if _, err := e.ContainerStop(ctx, c.ID, client.ContainerStopOptions{}); err != nil && !errdefs.IsNotFound(err) {
			return errs.New(errs.Unavailable, "stop container %s: %w", ContainerName(c), err)
		}
		return nil
	})
}

// RemoveContainers removes containers and the volumes without a name that they have made, unless the project has taken one over.
func (e *Engine) RemoveContainers(ctx context.Context, list []container.Summary) error {
	return Each(list, func(c container.Summary) error {
		_, err := e.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{RemoveVolumes: !hasProjectVolume(ctx, e, c), Force: true})
		if err != nil && !errdefs.IsNotFound(err) {
			return errs.New(errs.Unavailable, "remove container %s: %w", ContainerName(c), err)
		}
		return nil
	})
}

// LogLimits returns the configuration that limits the size of an instance's logs. It is empty if the engine
// does so by itself.
func LogLimits(settings *system.Info) container.LogConfig {
	if settings.LoggingDriver == "" { // Podman, which has one file
		return container.LogConfig{Config: map[string]string{"max-size": "20m"}}
	}
	if settings.LoggingDriver != "json-file" {
		return container.LogConfig{}
	}
	return container.LogConfig{Type: settings.LoggingDriver, Config: map[string]string{"max-size": "10m", "max-file": "2"}}
}
