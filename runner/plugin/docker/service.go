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
type service struct{ *Service }

// Service is a service of the swarm, as it was when it was listed or created.
type Service struct {
	Engine *Engine
	swarm.Service
}

func (s service) String() string { return "service " + s.Spec.Name }

// Replicas returns how many instances the service is to have now.
func (s *Service) Replicas() int { return replicasOf(&s.Spec) }

func replicasOf(spec *swarm.ServiceSpec) int {
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return int(*r.Replicas)
	}
	return 0
}

// SwarmID returns the ID of the engine's swarm, "" if it is in none. It is an error if the engine cannot
// change that swarm.
func (e *Engine) SwarmID(ctx context.Context) (string, error) {
	pause := backoff.New(250*time.Millisecond, 2*time.Second)
	for begun := time.Now(); ; {
		settings, err := e.Settings(ctx)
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
func (e *Engine) swarmOf(settings *system.Info) (string, error) {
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

// Services returns the services with these labels. An engine that is not a manager has none.
func (e *Engine) Services(ctx context.Context, labels map[string]string) ([]*Service, error) {
	found, err := e.Managers.ServiceList(ctx, client.ServiceListOptions{Filters: WithLabels(labels)})
	if errdefs.IsUnavailable(err) || errdefs.IsNotFound(err) { // Podman does not know the call
		return nil, nil
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list services: %w", err)
	}
	all := make([]*Service, len(found.Items))
	for i, s := range found.Items {
		all[i] = &Service{e, s}
	}
	return all, nil
}

// findService returns the service of a deployment. If that is in another swarm, it is an error: it may be
// running, although this engine knows nothing of it.
func findService(ctx context.Context, e *Engine, d *plugin.Deployment, known *data) (instances, error) {
	found, err := e.Services(ctx, map[string]string{LabelDeployment: d.ID})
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
func deployService(ctx context.Context, e *Engine, req *plugin.DeployRequest, body *Body) (replaced bool, err error) {
	if req.Entrypoint.Binary != nil && req.Entrypoint.Loopback() {
		return false, errs.New(errs.Invalid, `use "docker": the servers have only loopback addresses, which the other machines of the swarm cannot reach: %s`, AddrRemedy)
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
	l.labels[LabelSettings] = settingsOf(ctx, e, req, body, req.ID)
	name, err := ImageName(image.Artifact)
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
	for _, name := range body.ownNetworks(OverlayName(req.App)) {
		if err := e.ProvideNetwork(ctx, name, client.NetworkCreateOptions{Driver: "overlay", Attachable: true, Labels: WorkspaceLabels(req.App)}); err != nil {
			return false, err
		}
	}
	c := spec.TaskTemplate.ContainerSpec
	c.Env = append(c.Env, l.networkVariable(ctx, e, OverlayName(req.App))...)
	// The registry says for which machines the image is.
	made, err := e.Managers.ServiceCreate(ctx, client.ServiceCreateOptions{Spec: *spec, EncodedRegistryAuth: login, QueryRegistry: !image.offline})
	if err != nil {
		return false, errs.New(errs.Invalid, "create service %s: %w", spec.Name, err)
	}
	return service{&Service{Engine: e, Service: swarm.Service{ID: made.ID, Spec: *spec}}}.run(ctx, req.Output)
}

// run gives the service as many instances as its label says, instead of others that exclude them.
func (s service) run(ctx context.Context, output io.Writer) (replaced bool, err error) {
	wanted, err := strconv.Atoi(s.Spec.Labels[LabelReplicas])
	if err != nil {
		return false, errs.New(errs.Invalid, "service %s has lost its label %s: deploy it again with \"waypoint up\"", s.Spec.Name, LabelReplicas)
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

func (s *Service) Stop(ctx context.Context) error { return s.Resize(ctx, 0) }

func (s service) scale(ctx context.Context, replicas int, output io.Writer) error {
	s.Spec.Labels[LabelReplicas] = strconv.Itoa(replicas)
	return s.start(ctx, output)
}

func (s *Service) Remove(ctx context.Context) error {
	s.awaitReaper(ctx)
	if _, err := s.Engine.Managers.ServiceRemove(ctx, s.ID, client.ServiceRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "remove service %s: %w", s.Spec.Name, err)
	}
	return nil
}

// awaitReaper gives the swarm some time to delete the tasks that it has just ended, which it does after a quarter of a second.
// The daemon, at least that of Docker 20.10, panics if a task is deleted while it removes the task's service.
func (s *Service) awaitReaper(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	isDue := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateRemove && (TaskEnded(&t) || t.NodeID == "")
	}
	for pause := backoff.New(50*time.Millisecond, 200*time.Millisecond); ; {
		tasks, err := s.Tasks(ctx)
		if err != nil || !slices.ContainsFunc(tasks, isDue) || pause.Wait(ctx) != nil {
			return
		}
	}
}

// askAgainAfter is how long a swarm has to tell the tasks that are too many to end. It tries that once for each change of
// the service, and fails if a task changes at that moment, as one does that is just starting.
const askAgainAfter = 2 * time.Second

// Resize changes the number of instances, and waits until those that are too many have ended.
func (s *Service) Resize(ctx context.Context, replicas int) error {
	var asked time.Time
	pause := backoff.New(50*time.Millisecond, 500*time.Millisecond)
	for ask := true; ; {
		if ask {
			err := s.Engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
				n, stopped := uint64(replicas), replicasOf(spec) == 0
				spec.Labels, spec.Mode = s.Spec.Labels, swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &n}}
				if stopped && replicas > 0 { // Release 0.2 has made services without this. A change would restart running tasks.
					RequireVolumes(spec)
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
func (s *Service) unfinished(ctx context.Context) (left, staying int, err error) {
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return 0, 0, err
	}
	nodes, err := s.Engine.Managers.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return 0, 0, errs.New(errs.Unavailable, "list the machines of the swarm: %w", err)
	}
	for _, t := range tasks {
		lost := slices.ContainsFunc(nodes.Items, func(n swarm.Node) bool { return n.ID == t.NodeID && n.Status.State == swarm.NodeStateDown })
		if TaskEnded(&t) || lost {
			continue
		}
		if left++; t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady {
			staying++
		}
	}
	return left, staying, nil
}

// Tasks returns the containers that the swarm runs, is to run or has run for the service.
func (s *Service) Tasks(ctx context.Context) ([]swarm.Task, error) {
	found, err := s.Engine.Managers.TaskList(ctx, client.TaskListOptions{Filters: client.Filters{}.Add("service", s.ID)})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the instances of service %s: %w", s.Spec.Name, err)
	}
	return found.Items, nil
}
