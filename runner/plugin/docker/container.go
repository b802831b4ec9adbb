package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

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
	limits, err := engine.ParseResources(body.Resources)
	if err != nil {
		return nil, err
	}
	timeout := engine.StopSeconds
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
		t.networks = append(body.ownNetworks(engine.NetworkName(req.App)), body.Networks...)
	}
	return t, nil
}

// containerName returns a name that is unique in the engine, because clusters that were made
// anew count from v1 again.
func containerName(req *plugin.DeployRequest) string {
	id := strings.ToLower(req.ID[max(0, len(req.ID)-6):])
	return engine.ObjectName(req.App.Project, req.App.Name, fmt.Sprintf("v%d", req.Sequence), id)
}

// hostname returns the hostname of an instance. It stays the same in all versions: some databases name
// their files after it.
func hostname(app, number string) string {
	app = engine.ObjectName(app)
	return app[:min(len(app), maxHostname-len("-")-len(strconv.Itoa(maxReplicas)))] + "-" + number
}

// create creates the container with a number, from 1, and returns its ID.
func (t *template) create(ctx context.Context, e *engine.Engine, number int) (string, error) {
	config, host := t.config, t.host
	config.Labels = maps.Clone(config.Labels)
	config.Labels[engine.LabelInstance] = strconv.Itoa(number)
	app := engine.ObjectName(config.Labels[engine.LabelApp])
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
