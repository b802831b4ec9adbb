package docker

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
	"waypoint/runner/plugin/registry"
)

// service is a deployment that the swarm runs. While it is stopped it has no replicas; its label
// says how many it gets when it starts.
type service struct{ *engine.Service }

func (s service) String() string { return "service " + s.Spec.Name }

// findService returns the service of a deployment. If that is in another swarm, it is an error: it may be
// running, although this engine knows nothing of it.
func findService(ctx context.Context, e *engine.Engine, d *plugin.Deployment, known *data) (instances, error) {
	found, err := e.Services(ctx, map[string]string{engine.LabelDeployment: d.ID})
	if err != nil {
		return nil, err
	}
	if len(found) > 0 {
		return service{found[0]}, nil
	}
	id, err := e.SwarmID(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the service of v%d: %w", d.Sequence, err)
	}
	if id != known.Swarm {
		return nil, &plugin.OtherSwarmError{Here: id, Err: errs.New(errs.Conflict,
			"v%d is a service of a swarm that the Docker engine at %s is not in: add -remote to use a runner on one of its managers", d.Sequence, e.DaemonHost())}
	}
	return nil, nil
}

// deployService runs a new deployment as a service. It reports whether it has stopped others for it.
func deployService(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body) (replaced bool, err error) {
	if req.Entrypoint.Binary != nil && req.Entrypoint.Loopback() {
		return false, errs.New(errs.Invalid, `use "docker": the servers have only loopback addresses, which the other machines of the swarm cannot reach: %s`, engine.AddrRemedy)
	}
	image, err := shareImage(ctx, e, req)
	if err != nil {
		return false, err
	}
	if err := checkImageVolumes(req.App, body, image.Volumes, req.Output); err != nil {
		return false, err
	}
	l, err := newLaunch(req, body, imageSettings{image.Entrypoint, image.Command, image.Ports}, false)
	if err != nil {
		return false, err
	}
	if err := checkInit(ctx, e, req, body, l); err != nil {
		return false, err
	}
	l.labels[engine.LabelSettings] = settingsOf(ctx, e, req, body, req.ID)
	name, err := engine.ImageName(image.Artifact)
	if err != nil {
		return false, err
	}
	login, err := registry.EngineLogin(name, image.Artifact)
	if err != nil {
		return false, err
	}
	spec, err := newServiceSpec(ctx, e, req, body, l, name)
	if err != nil {
		return false, err
	}
	for _, name := range body.ownNetworks(engine.OverlayName(req.App)) {
		if err := e.ProvideNetwork(ctx, name, client.NetworkCreateOptions{Driver: "overlay", Attachable: true, Labels: engine.WorkspaceLabels(req.App)}); err != nil {
			return false, err
		}
	}
	c := spec.TaskTemplate.ContainerSpec
	c.Env = append(c.Env, l.networkVariable(ctx, e, engine.OverlayName(req.App))...)
	// The registry says for which machines the image is.
	made, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec, EncodedRegistryAuth: login, QueryRegistry: !image.offline})
	if err != nil {
		return false, errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
	}
	return service{&engine.Service{Engine: e, Service: swarm.Service{ID: made.ID, Spec: *spec}}}.run(ctx, req.Output)
}

// run gives the service as many instances as its label says, instead of others that exclude them.
func (s service) run(ctx context.Context, output io.Writer) (replaced bool, err error) {
	wanted, err := strconv.Atoi(s.Spec.Labels[engine.LabelReplicas])
	if err != nil {
		return false, errs.New(errs.Invalid, "service %s has lost its label %s: deploy it again with \"waypoint up\"", s.Spec.Name, engine.LabelReplicas)
	}
	if wanted == 0 {
		return false, s.Resize(ctx, 0)
	}
	mounts, err := s.mounts(ctx)
	if err != nil {
		return false, err
	}
	replaced, err = replaceRivals(ctx, s.Engine, exclusiveLabels(s.Spec.Labels, mounts), output, func() error { return s.Resize(ctx, wanted) })
	if err == nil {
		fmt.Fprintf(output, "service %s: %d instances in the swarm\n", s.Spec.Name, wanted)
	}
	return replaced, err
}

func (s service) start(ctx context.Context, output io.Writer) error {
	_, err := s.run(ctx, output)
	return err
}

func (s service) scale(ctx context.Context, replicas int, output io.Writer) error {
	s.Spec.Labels[engine.LabelReplicas] = strconv.Itoa(replicas)
	return s.start(ctx, output)
}
