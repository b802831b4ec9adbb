package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
)

const (
	maxEnds = 3               // how often a container may end before it has failed
	settled = 5 * time.Second // how long a container without a health check runs until it is ready
)

// ContainerStatus returns the status of a container.
func ContainerStatus(c container.InspectResponse, now time.Time) plugin.InstanceStatus {
	s := c.State
	started, err := time.Parse(time.RFC3339Nano, s.StartedAt)
	young := err != nil || now.Sub(started) < settled
	switch {
	case c.RestartCount >= maxEnds && s.Status == container.StateRunning:
		if young { // the engine forgets at each start how the container has ended, so the next end has to tell
			return plugin.InstanceStatus{State: plugin.InstanceStarting}
		}
		return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: fmt.Sprintf("ended %d times", c.RestartCount)}
	case c.RestartCount >= maxEnds:
		return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: fmt.Sprintf("ended %d times, the last time %s", c.RestartCount, describeContainerEnd(c))}
	case s.Status == container.StateExited || s.Status == container.StateDead:
		return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: "ended " + describeContainerEnd(c)}
	case s.Status != container.StateRunning:
		return plugin.InstanceStatus{State: plugin.InstanceStarting}
	case s.Health != nil && s.Health.Status != container.NoHealthcheck:
		if s.Health.Status == container.Healthy {
			return plugin.InstanceStatus{State: plugin.InstanceReady}
		}
		return plugin.InstanceStatus{State: plugin.InstanceStarting, Reason: fmt.Sprintf("the image's health check says %q", s.Health.Status)}
	case young:
		return plugin.InstanceStatus{State: plugin.InstanceStarting}
	}
	return plugin.InstanceStatus{State: plugin.InstanceReady}
}

// describeContainerEnd describes how a container has ended.
func describeContainerEnd(c container.InspectResponse) string {
	text := fmt.Sprintf("with exit code %d", c.State.ExitCode)
	if c.State.OOMKilled {
		text += ", because it was out of memory"
	}
	if c.State.Error != "" {
		text += ": " + c.State.Error
	}
	return text
}

// SlotStatus returns the status of an instance from its tasks, at least one: the swarm replaces one that
// has ended by another. If the instance has failed, last is the ID of the one that has ended last.
func SlotStatus(tasks []swarm.Task, now time.Time) (status plugin.InstanceStatus, last string) {
	slices.SortFunc(tasks, func(a, b swarm.Task) int { return b.CreatedAt.Compare(a.CreatedAt) })
	newest := &tasks[0]
	if newest.Status.State == swarm.TaskStateRunning && now.Sub(newest.Status.Timestamp) >= settled {
		return plugin.InstanceStatus{State: plugin.InstanceReady}, ""
	}
	ends := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return !TaskEnded(&t) || t.Status.State == swarm.TaskStateShutdown })
	switch {
	case len(ends) >= maxEnds:
		return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: fmt.Sprintf("ended %d times, the last time %s", len(ends), DescribeTaskEnd(&ends[0]))}, ends[0].ID
	case len(ends) > 0 && !restarts(&ends[0]):
		return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: "ended " + DescribeTaskEnd(&ends[0])}, ends[0].ID
	case len(ends) > 0:
		return plugin.InstanceStatus{Reason: "ended " + DescribeTaskEnd(&ends[0])}, ""
	case newest.Status.State == swarm.TaskStateStarting && now.Sub(newest.Status.Timestamp) >= settled && keepsHealthcheck(newest):
		return plugin.InstanceStatus{Reason: "the image's health check has not passed"}, ""
	}
	return plugin.InstanceStatus{Reason: newest.Status.Err}, "" // such as "no suitable node"
}

// keepsHealthcheck reports whether the swarm waits for the HEALTHCHECK of a task's image.
func keepsHealthcheck(t *swarm.Task) bool {
	c := t.Spec.ContainerSpec
	return c == nil || c.Healthcheck == nil || len(c.Healthcheck.Test) == 0
}

// TaskEnded reports whether a task will never run again.
func TaskEnded(t *swarm.Task) bool {
	switch t.Status.State {
	case swarm.TaskStateComplete, swarm.TaskStateShutdown, swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateRemove, swarm.TaskStateOrphaned:
		return true
	}
	return false
}

// restarts reports whether the swarm starts another task instead of one that has ended.
func restarts(t *swarm.Task) bool {
	policy := t.Spec.RestartPolicy
	return policy == nil || policy.Condition == swarm.RestartPolicyConditionAny ||
		policy.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State != swarm.TaskStateComplete
}

// DescribeTaskEnd describes how a task has ended.
func DescribeTaskEnd(t *swarm.Task) string {
	code := 0
	if c := t.Status.ContainerStatus; c != nil {
		code = c.ExitCode
	}
	if err := t.Status.Err; err != "" && err != fmt.Sprintf("task: non-zero exit (%d)", code) {
		return "with an error: " + err
	}
	return fmt.Sprintf("with exit code %d", code)
}
