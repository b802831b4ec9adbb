package docker

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/storage"
	"waypoint/runner/plugin/registry"
)

// service is a deployment that the swarm runs. While the service is stopped it has no replicas, and
// engine.LabelReplicas says how many it gets when it starts.
type service struct {
	*engine.Service
	copies plugin.Copies
	spare  plugin.Spare // may be nil
}

func (s service) String() string { return "service " + s.Spec.Name }

// findService returns the service of a deployment, or nil. It is an error if the deployment is in another swarm,
// because its service may be running there.
func findService(ctx context.Context, e *engine.Engine, d *plugin.Deployment, data *deploymentData) (instances, error) {
	found, err := e.Services(ctx, map[string]string{engine.LabelDeployment: d.ID})
	if err != nil {
		return nil, err
	}
	if len(found) > 0 {
		return service{found[0], d.Copies, d.Spare}, nil
	}
	id, err := e.SwarmID(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the service of v%d: %w", d.Sequence, err)
	}
	if id != data.Swarm {
		err := errs.New(errs.Conflict, "v%d is a service of a swarm that the Docker engine at %s is not in: "+
			"add -remote to use a runner on one of its managers", d.Sequence, e.DaemonHost())
		return nil, &plugin.OtherSwarmError{Here: id, Err: err}
	}
	return nil, nil
}

// deployService runs a new deployment as a service. It reports whether it has stopped other versions of the app.
func deployService(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body,
) (replaced bool, err error) {
	if req.Entrypoint.Binary != nil && req.Entrypoint.Loopback() {
		return false, errs.New(errs.Invalid, `use "docker": the servers have only loopback addresses, `+
			`which the other machines of the swarm cannot reach: %s`, engine.AddrRemedy)
	}
	image, err := shareImage(ctx, e, req, body)
	if err != nil {
		return false, err
	}
	if err := storage.CheckImageVolumes(storageRequest(req, body), image.Volumes); err != nil {
		return false, err
	}
	ofImage := imageSettings{entrypoint: image.Entrypoint, command: image.Command, ports: image.Ports}
	l, err := planLaunch(ctx, e, req, body, ofImage, false)
	if err != nil {
		return false, err
	}
	l.labels[engine.LabelSettings] = settingsDigest(ctx, e, req, body, req.ID)
	imageName, err := engine.ImageName(image.Artifact)
	if err != nil {
		return false, err
	}
	req.AnnounceImage(ctx, imageName)
	login, err := registry.JobLogin(ctx, imageName, image.Artifact)
	if err != nil {
		return false, err
	}
	spec, err := newServiceSpec(ctx, e, req, body, l, imageName)
	if err != nil {
		return false, err
	}
	// The registry tells the swarm which architectures can run the image.
	options := client.ServiceCreateOptions{Spec: *spec, EncodedRegistryAuth: login, QueryRegistry: !image.offline}
	s, err := createService(ctx, e, req, body, l, options)
	if err != nil {
		return false, err
	}
	if err := storage.GatherCopies(ctx, s.Service, s.copies); err != nil {
		return false, err
	}
	defer removePulls(context.WithoutCancel(ctx), e, req.App)
	if err := s.prepareMachine(ctx, req, image); err != nil {
		return false, err
	}
	isEnclosed := len(body.Networks) == 0 && len(udpClaims(req.Ports)) == 0
	return s.run(ctx, req.Output, req.BeforeStop, func(replaces bool) error {
		if err := req.Announce(ctx, plugin.Start{Replaces: replaces, IsEnclosed: isEnclosed}); err != nil {
			return err
		}
		return s.snapshot(ctx)
	})
}

// createService creates a service after all that it needs: its networks, the labels of machines, and a relay.
func createService(
	ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, body *Body, l *launch,
	options client.ServiceCreateOptions,
) (service, error) {
	if err := body.provideOwnNetworks(ctx, e, req.App); err != nil {
		return service{}, err
	}
	task := options.Spec.TaskTemplate.ContainerSpec
	task.Env = append(task.Env, l.networkVariable(ctx, e, body.commonNetwork(req.App))...)
	if len(body.Placement) > 0 {
		if err := e.Managers.LabelMachines(ctx, req.Labels); err != nil {
			return service{}, err
		}
	}
	if l.relay {
		if err := (relay{e, req.ID}).createService(ctx, req, body, &options); err != nil {
			return service{}, err
		}
	}
	if req.Entrypoint.Binary != nil {
		task.Mounts = append(task.Mounts, engine.ServersMount())
		task.Env = append(task.Env, engine.ServersVariable)
	}
	if req.Entrypoint.Binary != nil && e.ProvideSockets(ctx) {
		task.Mounts = append(task.Mounts, engine.SocketsMount())
		task.Env = append(task.Env, engine.SocketsVariable)
	}
	created, err := e.Managers.ServiceCreate(ctx, options)
	if err != nil {
		return service{}, errs.New(errs.Invalid, "create service %s: %w", options.Spec.Name, err)
	}
	made := &engine.Service{Engine: e, Service: swarm.Service{ID: created.ID, Spec: options.Spec}}
	return service{made, req.Known.Copies, req.Spare}, nil
}

// run gives the service as many instances as its label says. It first stops the app's versions that cannot run at the
// same time, and reports whether there were any. Unless beforeStart is nil, it is called between these steps.
func (s service) run(
	ctx context.Context, output io.Writer, beforeStop plugin.BeforeStop, beforeStart func(replaces bool) error,
) (replaced bool, err error) {
	replicas, err := strconv.Atoi(s.Spec.Labels[engine.LabelReplicas])
	if err != nil {
		return false, errs.New(errs.Invalid, "service %s has lost its label %s: deploy it again with \"waypoint up\"",
			s.Spec.Name, engine.LabelReplicas)
	}
	if replicas == 0 {
		return false, s.Resize(ctx, 0)
	}
	writer, err := storage.FollowCopies(ctx, s.Service, s.copies)
	if err != nil {
		return false, err
	}
	if s.Replicas() == 0 { // The change would restart running tasks.
		if err := engine.SecureSubpaths(ctx, s.Service, s.copies); err != nil {
			return false, err
		}
	}
	if err := (relay{s.Engine, s.Spec.Labels[engine.LabelDeployment]}).switchService(ctx, true); err != nil {
		return false, err
	}
	labels := exclusiveLabels(s.Spec.Labels, s.Mounts())
	replaced, err = replaceRivals(ctx, s.Engine, labels, output, beforeStop, func(replaces bool) error {
		if beforeStart != nil {
			if err := beforeStart(replaces); err != nil {
				return err
			}
		}
		return s.grow(ctx, replicas)
	})
	if err != nil {
		return replaced, err
	}
	fmt.Fprintf(output, "service %s: %s in the swarm\n", s.Spec.Name, amount.Count(replicas, "instance"))
	if writer != "" && replicas > 1 {
		fmt.Fprintf(output, "all %d instances run on %s, because only one machine can mount their volumes\n",
			replicas, writer)
	}
	return replaced, nil
}

// grow starts the instances. An only one avoids the spare machine, unless its data says where it must run.
func (s service) grow(ctx context.Context, replicas int) error {
	isFree := s.PinnedNode() == "" && len(s.Copies()) == 0
	if replicas == 1 && s.Replicas() == 0 && isFree && s.spare != nil {
		return engine.StartAvoiding(ctx, s.Service, s.spare(ctx))
	}
	return s.Resize(ctx, replicas)
}

func (s service) start(ctx context.Context, output io.Writer, beforeStop plugin.BeforeStop) error {
	_, err := s.run(ctx, output, beforeStop, nil)
	return err
}

func (s service) scale(ctx context.Context, replicas int, output io.Writer) error {
	s.Spec.Labels[engine.LabelReplicas] = strconv.Itoa(replicas)
	return s.start(ctx, output, nil)
}
