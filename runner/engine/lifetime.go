package engine

import (
	"context"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/runner/plugin"
)

const (
	// LabelLifetime has the plugin.Lifetime of instances that may end. Only those that complete exit with code 0.
	LabelLifetime = "waypoint.lifetime"
	// LabelOnFailure is "true" on a container whose restart policy is "on-failure" while it is not stopped.
	LabelOnFailure = "waypoint.on-failure"
	// LabelMaxRestarts has the limit of that policy, if there is one.
	LabelMaxRestarts = "waypoint.max-restarts"
)

// IsOver reports whether no instance of the service is to be started again, because it is a task or because all its
// instances have completed. The tasks are those of the service.
func IsOver(s *Service, tasks []swarm.Task) bool {
	switch plugin.Lifetime(s.Spec.Labels[LabelLifetime]) {
	case plugin.KeepsRunning:
		return false
	case plugin.Task:
		return true
	}
	completed := map[int]bool{} // by slot
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateComplete {
			completed[t.Slot] = true
		}
	}
	return len(completed) > 0 && len(completed) >= s.Replicas()
}

// disableRestarts is called before a container is stopped. With the policy "on-failure", the engine starts a container
// after a reboot if its last exit code was not 0, even if it was stopped on purpose. Another version may have its
// volumes by then.
func (e *Engine) disableRestarts(ctx context.Context, c container.Summary) {
	if c.Labels[LabelOnFailure] == "" {
		return
	}
	// Older releases of Podman cannot change the policy, which must not keep the container from being stopped.
	_ = e.setRestartPolicy(ctx, c.ID, container.RestartPolicy{Name: container.RestartPolicyDisabled})
}

// enableRestarts undoes disableRestarts.
func (e *Engine) enableRestarts(ctx context.Context, c container.Summary) error {
	if c.Labels[LabelOnFailure] == "" {
		return nil
	}
	found, err := e.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil || found.Container.HostConfig.RestartPolicy.IsOnFailure() {
		return err
	}
	policy := container.RestartPolicy{Name: container.RestartPolicyOnFailure}
	policy.MaximumRetryCount, _ = strconv.Atoi(c.Labels[LabelMaxRestarts])
	return e.setRestartPolicy(ctx, c.ID, policy)
}

func (e *Engine) setRestartPolicy(ctx context.Context, id string, policy container.RestartPolicy) error {
	_, err := e.ContainerUpdate(ctx, id, client.ContainerUpdateOptions{RestartPolicy: &policy})
	return err
}
