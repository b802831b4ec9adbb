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
	"waypoint/internal/rank"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// maxHostname is the longest hostname that Linux and DNS accept.
const maxHostname = 63

// template is what the containers of a deployment have in common.
type template struct {
	name     string // the name of the containers, without their number
	config   container.Config
	host     container.HostConfig
	networks []string // the networks that the containers join; empty if they use the machine's or another app's
}

// newTemplate returns the template for a new deployment. It names the image instead of giving its ID, so that
// "docker ps" shows the name.
func newTemplate(req *plugin.DeployRequest, body *Body, l *launch, image string) (*template, error) {
	mounts, err := body.spec().Mounts(req.App)
	if err != nil {
		return nil, err
	}
	limits, err := engine.ParseResources(body.Resources)
	if err != nil {
		return nil, err
	}
	stopSeconds := engine.StopSeconds
	t := &template{
		name: containerName(req),
		config: container.Config{
			Image:       image,
			Entrypoint:  l.entrypoint,
			Cmd:         l.command,
			Env:         l.env,
			Labels:      l.labels,
			User:        body.User,
			StopTimeout: &stopSeconds,
		},
		host: container.HostConfig{
			Mounts:         mounts,
			Resources:      limits,
			RestartPolicy:  l.restartPolicy(),
			OomScoreAdj:    rank.Of(l.labels).OOMScoreAdj(),
			ReadonlyRootfs: body.ReadOnly,
			NetworkMode:    network.NetworkHost,
		},
	}
	body.tuning().applyToContainer(&t.config, &t.host)
	body.access().applyToContainer(&t.host)
	switch {
	case body.networkOwner != "":
		t.host.NetworkMode = container.NetworkMode("container:" + body.networkOwner)
	case !l.hostNetwork:
		t.networks = append(body.ownNetworks(req.App), body.Networks...)
		for _, name := range slices.Sorted(maps.Keys(req.Hosts)) {
			t.host.ExtraHosts = append(t.host.ExtraHosts, name+":"+req.Hosts[name])
		}
	}
	return t, publishUDP(req.Ports, &t.config, &t.host)
}

// containerName returns the name for the containers of a deployment. It ends with a part of the deployment's ID,
// because a new cluster that uses the same engine counts from v1 again.
func containerName(req *plugin.DeployRequest) string {
	id := strings.ToLower(req.ID[max(0, len(req.ID)-6):])
	return engine.ObjectName(req.App.Project, req.App.Name, fmt.Sprintf("v%d", req.Sequence), id)
}

// hostname returns the hostname of an instance. The hostname is the same in all versions of the app, because some
// databases name their files after it.
func hostname(app, number string) string {
	room := maxHostname - len("-") - len(strconv.Itoa(maxReplicas))
	app = engine.ObjectName(app)
	return app[:min(len(app), room)] + "-" + number
}

// create creates the container with an instance number, counted from 1, and returns the container's ID.
func (t *template) create(ctx context.Context, e *engine.Engine, number int) (string, error) {
	instance := strconv.Itoa(number)
	config := t.config
	host := t.host
	config.Labels = maps.Clone(config.Labels)
	config.Labels[engine.LabelInstance] = instance
	app := engine.ObjectName(config.Labels[engine.LabelApp])
	config.Hostname = cmp.Or(config.Labels[labelHostname], hostname(app, instance))
	aliases := strings.Fields(app + " " + strings.ReplaceAll(config.Labels[labelAliases], ",", " "))

	// A container is created with one network, and joins the others afterward.
	options := client.ContainerCreateOptions{Name: t.name + "-" + instance, Config: &config, HostConfig: &host}
	var otherNetworks []string
	switch {
	case host.NetworkMode.IsContainer():
		config.Hostname = "" // The container has that of the other container.
	case len(t.networks) == 0:
		// Some programs look up their own hostname, which does not resolve in the machine's network.
		host.ExtraHosts = append(slices.Clip(host.ExtraHosts), config.Hostname+":127.0.0.1")
	default:
		first := t.networks[0]
		otherNetworks = t.networks[1:]
		host.NetworkMode = container.NetworkMode(first)
		options.NetworkingConfig = &network.NetworkingConfig{
			EndpointsConfig: map[string]*network.EndpointSettings{first: {Aliases: aliases}},
		}
	}
	created, err := e.CreateContainer(ctx, options)
	if err != nil {
		reason := onMachine(err.Error(), e.MachineName(ctx))
		return "", errs.New(errs.Invalid, "create container %s: %s", options.Name, reason)
	}
	for _, name := range otherNetworks {
		_, err := e.NetworkConnect(ctx, name, client.NetworkConnectOptions{
			Container:      created.ID,
			EndpointConfig: &network.EndpointSettings{Aliases: aliases},
		})
		if err != nil {
			return "", errs.New(errs.Invalid, "connect container %s to network %s: %w", options.Name, name, err)
		}
	}
	return created.ID, nil
}
