package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/runner/plugin"
)

// logTimeout is how long the swarm may take to get the last lines from another machine.
const logTimeout = 5 * time.Second

func (s service) status(ctx context.Context) ([]plugin.InstanceStatus, error) {
	tasks, err := s.Tasks(ctx)
	if err != nil {
		return nil, err
	}
	slots := map[int][]swarm.Task{}
	for _, t := range tasks {
		if t.DesiredState != swarm.TaskStateRemove {
			slots[t.Slot] = append(slots[t.Slot], t)
		}
	}
	var all []plugin.InstanceStatus
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		status, last := SlotStatus(slots[slot], time.Now())
		status.Name = fmt.Sprintf("%s.%d", s.Spec.Name, slot)
		if strings.HasPrefix(status.Reason, "ended ") {
			status.Reason = onMachine(status.Reason, failedOn(ctx, s.Service, slots[slot]))
		}
		if status.State == plugin.InstanceFailed {
			status.Output = s.Engine.TaskTail(ctx, last, lastLines)
		}
		all = append(all, status)
	}
	return all, nil
}

func (e *Engine) TaskTail(ctx context.Context, id, lines string) string {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	return tail(e.TaskLogs(ctx, id, client.TaskLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lines}))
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
