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
	"waypoint/internal/pace"
)

// Service is a service of the swarm, as it was when it was listed or created.
type Service struct {
	Engine *Engine
	swarm.Service
}

// Services returns the services with these labels. It returns nothing if the engine is not a manager of a swarm.
func (e *Engine) Services(ctx context.Context, labels map[string]string) ([]*Service, error) {
	found, err := e.Managers.ServiceList(ctx, client.ServiceListOptions{Filters: WithLabels(labels)})
	if errdefs.IsUnavailable(err) || errdefs.IsNotFound(err) {
		return nil, nil // The engine is no manager, or it is Podman, which does not know the call.
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list services: %w", err)
	}
	all := make([]*Service, len(found.Items))
	for i, s := range found.Items {
		all[i] = &Service{Engine: e, Service: s}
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

// Mounts returns the mounts that each task of the service has, except for those of the entrypoint. Subpaths
// are as they were planned.
func (s *Service) Mounts() []mount.Mount {
	if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
		return plannedMounts(withoutEntrypointMounts(c.Mounts), s.Spec.Labels)
	}
	return nil
}

// UsesVolume reports whether the service mounts the volume with this name.
func (s *Service) UsesVolume(volume string) bool {
	return volume != "" && slices.ContainsFunc(s.Mounts(), func(m mount.Mount) bool {
		return m.Type == mount.TypeVolume && m.Source == volume
	})
}

// PinnedNode returns the ID of the node that the service must run on because of its plain volumes and directories, or
// "". Volumes with copies do not pin a service.
func (s *Service) PinnedNode() string {
	if s.Spec.TaskTemplate.Placement != nil {
		for _, constraint := range s.Spec.TaskTemplate.Placement.Constraints {
			if id, ok := strings.CutPrefix(constraint, nodeConstraint); ok {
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
		rules := PlacementOf(spec)
		spec.TaskTemplate.Placement.Constraints = append(Constraints(node, s.Mounts()), PlacementConstraints(rules)...)
	})
	if err != nil {
		return errs.New(errs.Unavailable, "move service %s to this machine: %w; run \"waypoint up\"", s.Spec.Name, err)
	}
	return nil
}

// Stop changes the service to no replicas, and waits until its tasks have ended.
func (s *Service) Stop(ctx context.Context) error { return s.Resize(ctx, 0) }

// Remove removes the service. It is no error if the service is gone.
func (s *Service) Remove(ctx context.Context) error {
	s.awaitReaper(ctx)
	_, err := s.Engine.Managers.ServiceRemove(ctx, s.ID, client.ServiceRemoveOptions{})
	if err != nil && !errdefs.IsNotFound(err) {
		return errs.New(errs.Unavailable, "remove service %s: %w", s.Spec.Name, err)
	}
	return nil
}

// awaitReaper gives the swarm some time to delete the tasks that have just ended, which the swarm does after a quarter
// of a second. The daemon, at least in Docker 20.10, panics if a task is deleted while its service is being removed.
func (s *Service) awaitReaper(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	awaitsDeletion := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateRemove && (TaskEnded(&t) || t.NodeID == "")
	}
	for range pace.Backoff(ctx, 50*time.Millisecond, 200*time.Millisecond) {
		tasks, err := s.Tasks(ctx)
		if err != nil || !slices.ContainsFunc(tasks, awaitsDeletion) {
			return
		}
	}
}

// Tasks returns the containers that the swarm runs, is to run or has run for the service.
func (s *Service) Tasks(ctx context.Context) ([]swarm.Task, error) {
	ofService := client.Filters{}.Add("service", s.ID)
	found, err := s.Engine.Managers.TaskList(ctx, client.TaskListOptions{Filters: ofService})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the instances of service %s: %w", s.Spec.Name, err)
	}
	return found.Items, nil
}
