package docker

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

// service is a deployment that the swarm runs. While it is stopped it has no replicas; its label
// says how many it gets when it starts.
type service struct {
	engine *engine
	swarm.Service
}

func (s *service) String() string { return "service " + s.Spec.Name }

// replicas returns how many instances the service is to have now.
func (s *service) replicas() int { return replicasOf(&s.Spec) }

func replicasOf(spec *swarm.ServiceSpec) int {
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return int(*r.Replicas)
	}
	return 0
}

// swarmID returns the ID of the engine's swarm, "" if it is in none. It is an error if the engine cannot
// change that swarm.
func (e *engine) swarmID(ctx context.Context) (string, error) {
	pause := backoff.New(250*time.Millisecond, 2*time.Second)
	for begun := time.Now(); ; {
		settings, err := e.settings(ctx)
		if err != nil {
			return "", err
		}
		id, err := e.swarmOf(settings)
		electing := settings.Swarm.LocalNodeState == swarm.LocalNodeStateActive && errs.Is(err, errs.Unavailable)
		if !electing || time.Since(begun) > electionTimeout || pause.Wait(ctx) != nil {
			return id, err
		}
	}
}

// swarmOf is swarmID for the settings of the engine. The error has the kind Unavailable if the swarm has no leader now.
func (e *engine) swarmOf(settings *system.Info) (string, error) {
	switch s := settings.Swarm; {
	case s.LocalNodeState == "" || s.LocalNodeState == swarm.LocalNodeStateInactive:
		return "", nil
	case s.Cluster != nil && s.Cluster.ID != "":
		return s.Cluster.ID, nil
	case s.LocalNodeState == swarm.LocalNodeStateActive && !s.ControlAvailable:
		return "", errs.New(errs.Invalid, "the Docker engine at %s is a worker of its swarm, and only managers can change services: add -remote to use a runner on a manager", e.DaemonHost())
	default:
		return "", errs.New(errs.Unavailable, "the swarm of the Docker engine at %s is not ready: it is %s %s; see \"docker info\"", e.DaemonHost(), s.LocalNodeState, s.Error)
	}
}

// services returns the services with these labels. An engine that is not a manager has none.
func (e *engine) services(ctx context.Context, labels map[string]string) ([]*service, error) {
	found, err := e.managers.ServiceList(ctx, client.ServiceListOptions{Filters: labeled(labels)})
	if errdefs.IsUnavailable(err) || errdefs.IsNotFound(err) { // Podman does not know the call
		return nil, nil
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list services: %w", err)
	}
	all := make([]*service, len(found.Items))
	for i, s := range found.Items {
		all[i] = &service{e, s}
	}
	return all, nil
}

// findService returns the service of a deployment. If that is in another swarm, it is an error: it may be
// running, although this engine knows nothing of it.
func (e *engine) findService(ctx context.Context, d *plugin.Deployment, known *data) (instances, error) {
	found, err := e.services(ctx, map[string]string{labelDeployment: d.ID})
	if err != nil {
		return nil, err
	}
	if len(found) > 0 {
		return found[0], nil
	}
	id, err := e.swarmID(ctx)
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
func (e *engine) deployService(ctx context.Context, req *plugin.DeployRequest, body *Body) (replaced bool, err error) {
	if req.Entrypoint.Binary != nil && req.Entrypoint.Loopback() {
		return false, errs.New(errs.Invalid, `use "docker": the servers have only loopback addresses, which the other machines of the swarm cannot reach: %s`, addrRemedy)
	}
	image, err := e.shareImage(ctx, req)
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
	l.labels[labelSettings] = e.settingsOf(ctx, req, body, req.ID)
	name, err := imageName(image.Artifact)
	if err != nil {
		return false, err
	}
	login, err := registry.EngineLogin(name, image.Artifact)
	if err != nil {
		return false, err
	}
	spec, err := e.newService(ctx, req, body, l, name)
	if err != nil {
		return false, err
	}
	for _, name := range body.ownNetworks(overlayName(req.App)) {
		if err := e.provideNetwork(ctx, name, client.NetworkCreateOptions{Driver: "overlay", Attachable: true, Labels: networkLabels(req.App)}); err != nil {
			return false, err
		}
	}
	c := spec.TaskTemplate.ContainerSpec
	c.Env = append(c.Env, l.networkVariable(ctx, e, overlayName(req.App))...)
	// The registry says for which machines the image is.
	made, err := e.managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec, EncodedRegistryAuth: login, QueryRegistry: !image.offline})
	if err != nil {
		return false, errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
	}
	return (&service{e, swarm.Service{ID: made.ID, Spec: *spec}}).run(ctx, req.Output)
}

// run gives the service as many instances as its label says, instead of others that exclude them.
func (s *service) run(ctx context.Context, output io.Writer) (replaced bool, err error) {
	wanted, err := strconv.Atoi(s.Spec.Labels[labelReplicas])
	if err != nil {
		return false, errs.New(errs.Invalid, "service %s has lost its label %s: deploy it again with \"waypoint up\"", s.Spec.Name, labelReplicas)
	}
	if wanted == 0 {
		return false, s.resize(ctx, 0)
	}
	mounts, err := s.mounts(ctx)
	if err != nil {
		return false, err
	}
	replaced, err = s.engine.replace(ctx, exclusiveLabels(s.Spec.Labels, mounts), output, func() error { return s.resize(ctx, wanted) })
	if err == nil {
		fmt.Fprintf(output, "service %s: %d instances in the swarm\n", s.Spec.Name, wanted)
	}
	return replaced, err
}

func (s *service) start(ctx context.Context, output io.Writer) error {
	_, err := s.run(ctx, output)
	return err
}

func (s *service) stop(ctx context.Context) error { return s.resize(ctx, 0) }

func (s *service) scale(ctx context.Context, replicas int, output io.Writer) error {
	s.Spec.Labels[labelReplicas] = strconv.Itoa(replicas)
	return s.start(ctx, output)
}

func (s *service) remove(ctx context.Context) error {
	s.awaitReaper(ctx)
	if _, err := s.engine.managers.ServiceRemove(ctx, s.ID, client.ServiceRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "remove service %s: %w", s.Spec.Name, err)
	}
	return nil
}

// awaitReaper gives the swarm some time to delete the tasks that it has just ended, which it does after a quarter of a second.
// The daemon, at least that of Docker 20.10, panics if a task is deleted while it removes the task's service.
func (s *service) awaitReaper(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	isDue := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateRemove && (ended(&t) || t.NodeID == "")
	}
	for pause := backoff.New(50*time.Millisecond, 200*time.Millisecond); ; {
		tasks, err := s.tasks(ctx)
		if err != nil || !slices.ContainsFunc(tasks, isDue) || pause.Wait(ctx) != nil {
			return
		}
	}
}

// askAgainAfter is how long a swarm has to tell the tasks that are too many to end. It tries that once for each change of
// the service, and fails if a task changes at that moment, as one does that is just starting.
const askAgainAfter = 2 * time.Second

// resize changes the number of instances, and waits until those that are too many have ended.
func (s *service) resize(ctx context.Context, replicas int) error {
	var asked time.Time
	pause := backoff.New(50*time.Millisecond, 500*time.Millisecond)
	for ask := true; ; {
		if ask {
			err := s.engine.managers.changeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
				n, stopped := uint64(replicas), replicasOf(spec) == 0
				spec.Labels, spec.Mode = s.Spec.Labels, swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}}
				if stopped && replicas > 0 { // Release 0.2 has made services without this. A change would restart running tasks.
					requireVolumes(spec)
				}
			})
			if errdefs.IsNotFound(err) && replicas == 0 {
				return nil
			}
			if err != nil {
				return errs.New(errs.Unavailable, "change service %s to %d instances: %w", s.Spec.Name, replicas, err)
			}
			asked = time.Now()
		}
		left, staying, err := s.unfinished(ctx)
		if err != nil || left <= replicas {
			return err
		}
		ask = staying > replicas && time.Since(asked) > askAgainAfter
		if pause.Wait(ctx) != nil {
			return errs.New(errs.Canceled, "wait until %d instances of service %s have ended: %w", left-replicas, s.Spec.Name, context.Cause(ctx))
		}
	}
}

// unfinished returns the number of tasks that have not ended, and how many of them were not told to. Those on machines
// that are down do not count: nobody knows when they end.
func (s *service) unfinished(ctx context.Context) (left, staying int, err error) {
	tasks, err := s.tasks(ctx)
	if err != nil {
		return 0, 0, err
	}
	nodes, err := s.engine.managers.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return 0, 0, errs.New(errs.Unavailable, "list the machines of the swarm: %w", err)
	}
	for _, t := range tasks {
		lost := slices.ContainsFunc(nodes.Items, func(n swarm.Node) bool { return n.ID == t.NodeID && n.Status.State == swarm.NodeStateDown })
		if ended(&t) || lost {
			continue
		}
		if left++; t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady {
			staying++
		}
	}
	return left, staying, nil
}

// tasks returns the containers that the swarm runs, is to run or has run for the service.
func (s *service) tasks(ctx context.Context) ([]swarm.Task, error) {
	found, err := s.engine.managers.TaskList(ctx, client.TaskListOptions{Filters: client.Filters{}.Add("service", s.ID)})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the instances of service %s: %w", s.Spec.Name, err)
	}
	return found.Items, nil
}
