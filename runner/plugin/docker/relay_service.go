package docker

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// nowhere is a constraint that no node satisfies. It stops a global service, which has no number of replicas.
const nowhere = "node.id==stopped"

// createService creates the relay of a service, and adds its volume to the service's tasks. The relay has a task on
// each machine that may get an instance, so that no instance depends on another machine. It starts with the service.
func (r relay) createService(
	ctx context.Context, req *plugin.DeployRequest, body *Body, app *client.ServiceCreateOptions,
) error {
	task := app.Spec.TaskTemplate
	instance := task.ContainerSpec
	name := engine.SwarmName(app.Spec.Name + "-relay")
	sockets := r.sockets(name)
	constraints := engine.PlacementConstraints(body.Placement)
	restartDelay := engine.RestartDelay
	options := *app
	options.Spec = swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: name, Labels: r.labels()},
		Mode:        swarm.ServiceMode{Global: &swarm.GlobalService{}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image:          instance.Image,
				Command:        relayCommand(slices.Concat(instance.Command, instance.Args), req.Entrypoint.ServerAddrs),
				Labels:         engine.WithInstanceConfinement(req.App, nil),
				User:           "0",
				StopSignal:     "SIGTERM",
				Healthcheck:    engine.NoHealthcheck(),
				ReadOnly:       true,
				CapabilityDrop: []string{"ALL"},
				Mounts:         []mount.Mount{sockets, engine.ServersMount()},
				Env:            []string{engine.ServersVariable},
			},
			Networks:      []swarm.NetworkAttachmentConfig{{Target: relayNetwork(req)}},
			RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: &restartDelay},
			Placement:     &swarm.Placement{Constraints: append(constraints, nowhere)},
			LogDriver:     task.LogDriver,
		},
	}
	if _, err := r.engine.Managers.ServiceCreate(ctx, options); err != nil {
		return errs.New(errs.Invalid, "create service %s: %w", name, err)
	}
	instance.Mounts = append(instance.Mounts, engine.ReadOnly(sockets))
	return nil
}

// switchService starts or stops the relay's service, if the deployment has one. It does not wait for the tasks.
func (r relay) switchService(ctx context.Context, on bool) error {
	found, err := r.engine.Services(ctx, r.labels())
	if err != nil {
		return err
	}
	return engine.Each(found, func(s *engine.Service) error {
		err := r.engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
			placement := spec.TaskTemplate.Placement
			isNowhere := func(constraint string) bool { return constraint == nowhere }
			placement.Constraints = slices.DeleteFunc(placement.Constraints, isNowhere)
			if !on {
				placement.Constraints = append(placement.Constraints, nowhere)
			}
		})
		if err != nil {
			return errs.New(errs.Unavailable, "change service %s: %w", s.Spec.Name, err)
		}
		return nil
	})
}
