package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// containerSet has the containers of a deployment, at least one, by their number.
type containerSet struct {
	engine *engine.Engine
	list   []container.Summary
}

func (s containerSet) String() string { return fmt.Sprintf("%d containers", len(s.list)) }

// findContainers returns the containers of a deployment. If it is in another engine, that is an error: it may be
// running, although this one knows nothing of it.
func findContainers(ctx context.Context, e *engine.Engine, d *plugin.Deployment, known *data) (instances, error) {
	if host := e.DaemonHost(); known.Engine != host {
		return nil, errs.New(errs.Conflict, "v%d is in the Docker engine at %s, not in that at %s: set DOCKER_HOST=%s", d.Sequence, known.Engine, host, known.Engine)
	}
	list, err := e.Containers(ctx, map[string]string{engine.LabelDeployment: d.ID})
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return containerSet{e, list}, nil
}

// deployContainers runs a new deployment as containers.
func deployContainers(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body) (*plugin.Deployed, error) {
	if req.Entrypoint.Binary != nil && req.Entrypoint.Loopback() {
		if err := e.CheckHostNetwork(ctx, req.Output); err != nil {
			return nil, err
		}
	}
	image, _, err := e.Images.Refresh(ctx, req.Artifact, req.Output)
	if err != nil {
		return nil, err
	}
	if err := checkImageVolumes(req.App, body, image.Config.Volumes, req.Output); err != nil {
		return nil, err
	}
	taken, err := makeRoom(ctx, e, req, body)
	if err != nil {
		return nil, err
	}
	config := image.Config
	l, err := newLaunch(req, body, imageSettings{config.Entrypoint, config.Cmd, plugin.PortsOf(config.Env, config.ExposedPorts)}, taken)
	if err != nil {
		return nil, err
	}
	if err := checkInit(ctx, e, req, body, l); err != nil {
		return nil, err
	}
	if signal := image.Config.StopSignal; signal != "" && req.Entrypoint.Binary != nil {
		l.env = slices.Insert(l.env, 0, plugin.EnvStopSignal+"="+signal) // first, so that the project file can replace it
	}
	l.labels[engine.LabelSettings] = settingsOf(ctx, e, req, body, req.ID)
	settings, err := e.Settings(ctx)
	if err != nil {
		return nil, err
	}
	if req.Entrypoint.Binary != nil {
		l.env = append(l.env, plugin.EnvMachine+"="+settings.Name)
	}
	t, err := newTemplate(req, body, l, image.Name)
	if err != nil {
		return nil, err
	}
	t.host.LogConfig = engine.LogLimits(settings)
	var program *entrypoint
	if l.addEntrypoint {
		if program, err = newEntrypoint(image, req.Entrypoint.Binary); err != nil {
			return nil, err
		}
		t.host.Mounts = append(t.host.Mounts, program.mount)
	}
	if err := t.connect(ctx, e, req, body, l); err != nil {
		return nil, err
	}
	if err := createContainers(ctx, e, t, *body.Replicas, program); err != nil {
		return nil, err
	}
	made := &plugin.Deployed{}
	if l.hostNetwork {
		made.OwnPorts = l.otherPorts
	}
	made.Replaced, err = runContainers(ctx, e, l.labels, req.Output)
	return made, err
}

// makeRoom removes the containers of an earlier attempt, see plugin.Deployed.OwnPorts. It reports whether the
// port of the body is taken on this machine by something else than a version that is to be replaced.
func makeRoom(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body) (taken bool, err error) {
	if body.ServicePort == 0 || !req.Entrypoint.Loopback() {
		return false, nil
	}
	earlier, err := e.Containers(ctx, map[string]string{engine.LabelDeployment: req.ID})
	if err == nil {
		err = errors.Join(e.StopContainers(ctx, earlier), e.RemoveContainers(ctx, earlier))
	}
	port := strconv.Itoa(body.ServicePort)
	if err != nil || plugin.CheckPort(port) == nil {
		return false, err
	}
	versions, err := findRivals(ctx, e, appLabels(req.App))
	return !slices.ContainsFunc(versions, func(r rival) bool { return both(wanted(r.labels), "port "+port) != "" }), err
}

// connect provides the network of a deployment's containers, and their way to the servers.
func (t *template) connect(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch) error {
	if l.hostNetwork {
		fmt.Fprintln(req.Output, "the servers have only loopback addresses: the containers use the network of this machine")
		return nil
	}
	for _, name := range body.ownNetworks(engine.NetworkName(req.App)) {
		if err := e.ProvideNetwork(ctx, name, client.NetworkCreateOptions{Driver: "bridge", Labels: engine.WorkspaceLabels(req.App)}); err != nil {
			return err
		}
	}
	t.config.Env = append(t.config.Env, l.networkVariable(ctx, e, engine.NetworkName(req.App))...)
	if !l.relay {
		return nil
	}
	if !body.ProjectNetwork {
		fmt.Fprintln(req.Output, "the containers cannot share the network of this machine: they get their own, where localhost is not this machine")
	}
	return relay{e, req.ID}.create(ctx, req.Entrypoint.ServerAddrs, t)
}

// createContainers creates the containers of a deployment. Program is nil if the image has what it needs.
func createContainers(ctx context.Context, e *engine.Engine, t *template, replicas int, program *entrypoint) error {
	for number := 1; number <= replicas; number++ {
		id, err := t.create(ctx, e, number)
		if err != nil {
			return err
		}
		if number == 1 && program != nil {
			if err := program.provide(ctx, e, id, t); err != nil {
				return err
			}
		}
	}
	return nil
}

// runContainers starts the containers of a deployment that do not run, instead of others that exclude them.
// Labels are those of a container.
func runContainers(ctx context.Context, e *engine.Engine, labels map[string]string, output io.Writer) (replaced bool, err error) {
	list, err := e.Containers(ctx, map[string]string{engine.LabelDeployment: labels[engine.LabelDeployment]})
	if err != nil {
		return false, err
	}
	list = slices.DeleteFunc(list, engine.IsRunning)
	if len(list) == 0 {
		return false, nil
	}
	labels = exclusiveLabels(labels, engine.MountsOf(list[0]))
	replaced, err = replaceRivals(ctx, e, labels, output, func() error {
		if err := checkPort(labels[labelExclusive]); err != nil {
			return err
		}
		if err := (relay{e, labels[engine.LabelDeployment]}).do(ctx, e.StartContainers); err != nil {
			return err
		}
		return e.StartContainers(ctx, list)
	})
	if err != nil {
		return false, err
	}
	for _, c := range list {
		fmt.Fprintf(output, "instance %d: container %s\n", engine.InstanceNumber(c), engine.ContainerName(c))
	}
	return replaced, nil
}

func (s containerSet) start(ctx context.Context, output io.Writer) error {
	_, err := runContainers(ctx, s.engine, s.list[0].Labels, output)
	return err
}

func (s containerSet) Stop(ctx context.Context) error { return s.engine.StopContainers(ctx, s.list) }

func (s containerSet) Remove(ctx context.Context) error {
	return s.engine.RemoveContainers(ctx, s.list)
}

// scale removes the containers with the highest numbers. The first one always stays, stopped if need
// be, because others are made after it.
func (s containerSet) scale(ctx context.Context, replicas int, output io.Writer) error {
	first := s.list[0]
	if replicas > 1 && strings.Contains(first.Labels[labelExclusive], "port ") {
		return errs.New(errs.Invalid, "v%s can have only one instance: it has a fixed port in the network of this machine; set replicas and run \"waypoint up\"", first.Labels[engine.LabelVersion])
	}
	if surplus := s.list[min(len(s.list), replicas):]; len(surplus) > 0 {
		if err := s.engine.StopContainers(ctx, surplus); err != nil {
			return err
		}
		return s.engine.RemoveContainers(ctx, surplus[max(0, 1-replicas):])
	}
	t, err := templateOf(ctx, s.engine, first)
	if err != nil {
		return err
	}
	for n := 1; n <= replicas; n++ {
		if slices.ContainsFunc(s.list, func(c container.Summary) bool { return engine.InstanceNumber(c) == n }) {
			continue
		}
		if _, err := t.create(ctx, s.engine, n); err != nil {
			return err
		}
	}
	return s.start(ctx, output)
}

// templateOf returns the template after which a container was made.
func templateOf(ctx context.Context, e *engine.Engine, c container.Summary) (*template, error) {
	found, err := e.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "inspect container %s: %w", engine.ContainerName(c), err)
	}
	i := found.Container
	t := &template{name: strings.TrimSuffix(engine.ContainerName(c), "-"+c.Labels[engine.LabelInstance]), config: *i.Config, host: *i.HostConfig}
	if now, err := e.Images.Inspect(ctx, t.config.Image); err != nil || now.ID != c.ImageID {
		t.config.Image = c.ImageID // the tag has moved
	}
	t.host.Resources = container.Resources{NanoCPUs: t.host.NanoCPUs, Memory: t.host.Memory, Ulimits: t.host.Ulimits, PidsLimit: t.host.PidsLimit} // Podman reports others that it does not accept
	for _, limit := range t.host.Ulimits {
		limit.Name = strings.ToLower(strings.TrimPrefix(limit.Name, "RLIMIT_")) // and these by the names of the kernel
	}
	if !i.HostConfig.NetworkMode.IsHost() {
		first := engine.NetworkName(plugin.App{Project: c.Labels[engine.LabelProject], Workspace: c.Labels[engine.LabelWorkspace]}) // Podman's NetworkMode is "bridge"
		others := slices.Sorted(maps.Keys(i.NetworkSettings.Networks))
		if t.networks = others; c.Labels[labelSegments] == "" {
			t.networks = append([]string{first}, slices.DeleteFunc(others, func(name string) bool { return name == first })...)
		}
	}
	return t, nil
}

// imagesOf returns the IDs of the images that the instances of a deployment have in this engine.
func imagesOf(found instances) []string {
	if set, ok := found.(containerSet); ok {
		return []string{set.list[0].ImageID}
	}
	return nil // see RemovePulled
}
