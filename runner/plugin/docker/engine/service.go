package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
)

// Service is a service of the swarm, as it was when it was listed or created.
type Service struct {
	Engine *Engine
	swarm.Service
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

// Replicas returns how many instances the service is to have now.
func (s *Service) Replicas() int { return replicasOf(&s.Spec) }

func replicasOf(spec *swarm.ServiceSpec) int {
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return int(*r.Replicas)
	}
	return 0
}

// Mounts returns the mounts that each task of the service has.
func (s *Service) Mounts() []mount.Mount {
	if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Mounts
	}
	return nil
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

// Pin makes a stopped service run on a machine from now on.
func (s *Service) Pin(ctx context.Context, node string) error {
	if s.PinnedNode() == node {
		return nil
	}
	err := s.Engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
		if spec.TaskTemplate.Placement == nil {
			spec.TaskTemplate.Placement = &swarm.Placement{}
		}
		spec.TaskTemplate.Placement.Constraints = PinnedTo(node)
	})
	if err != nil {
		return errs.New(errs.Unavailable, "move service %s to this machine: %w; run \"waypoint up\"", s.Spec.Name, err)
	}
	return nil
}

func (s *Service) Stop(ctx context.Context) error { return s.Resize(ctx, 0) }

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
