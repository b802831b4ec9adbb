package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/internal/amount"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/registry"
)

const (
	maxExits   = 3               // how often the container of an instance may exit before the instance has failed
	settleTime = 5 * time.Second // how long a container without a health check runs until it is ready
	killedCode = 137             // the exit code after SIGKILL
)

// hasSettled reports whether settleTime has passed since a change. A change far in the future was dated by a clock that has
// been corrected since.
func hasSettled(changedAt, now time.Time) bool {
	const maxSkew = 5 * time.Minute
	return now.Sub(changedAt) >= settleTime || changedAt.Sub(now) > maxSkew
}

// ContainerStatus returns the status of an instance that is a container.
func ContainerStatus(c container.InspectResponse, now time.Time) plugin.InstanceStatus {
	state := c.State
	startedAt, err := time.Parse(time.RFC3339Nano, state.StartedAt)
	justStarted := err != nil || !hasSettled(startedAt, now)
	running := state.Status == container.StateRunning
	crashing := c.RestartCount >= maxExits
	hasHealthcheck := state.Health != nil && state.Health.Status != container.NoHealthcheck
	awaitsHealth := hasHealthcheck && state.Health.Status != container.Healthy
	switch {
	case state.Status == container.StateExited && state.ExitCode == 0:
		return completed("ended " + describeContainerEnd(c))
	case crashing && running && justStarted:
		// The engine forgets the exit code at each start, so the failure is reported after the next exit.
		return starting("")
	case crashing && running:
		status := keepsExiting(c.RestartCount, "")
		status.Recovered = !awaitsHealth
		return status
	case crashing:
		return keepsExiting(c.RestartCount, ", the last time "+describeContainerEnd(c))
	case state.Status == container.StateExited || state.Status == container.StateDead:
		return failed("ended " + describeContainerEnd(c))
	case !running:
		return starting("")
	case awaitsHealth:
		return starting(fmt.Sprintf("the image's health check says %q", state.Health.Status))
	case justStarted && !hasHealthcheck:
		return starting("")
	}
	return plugin.InstanceStatus{State: plugin.InstanceReady}
}

func starting(reason string) plugin.InstanceStatus {
	return plugin.InstanceStatus{State: plugin.InstanceStarting, Reason: reason}
}

func failed(reason string) plugin.InstanceStatus {
	return plugin.InstanceStatus{State: plugin.InstanceFailed, Reason: reason}
}

// completed returns the status of an instance that has exited with code 0 for good. That is a failure unless the
// caller expects the instance to end.
func completed(reason string) plugin.InstanceStatus {
	status := failed(reason)
	status.Completed = true
	return status
}

// keepsExiting returns the status of an instance that has exited too often.
func keepsExiting(exits int, detail string) plugin.InstanceStatus {
	status := failed(fmt.Sprintf("ended %d times%s", exits, detail))
	status.Exits = exits
	return status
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

// SlotStatus returns the status of an instance of a service. The swarm replaces a task that has ended by a new task in
// the same slot, so an instance has one or more tasks. SlotStatus sorts them, the newest first. If the instance has
// failed, lastEnded is the ID of the task that has ended last.
func SlotStatus(tasks []swarm.Task, now time.Time) (status plugin.InstanceStatus, lastEnded string) {
	slices.SortFunc(tasks, newestFirst)
	newest := &tasks[0]
	settled := hasSettled(newest.Status.Timestamp, now)
	if newest.Status.State == swarm.TaskStateRunning && settled {
		return plugin.InstanceStatus{State: plugin.InstanceReady}, ""
	}
	// A task that the swarm has shut down, for example to move it, is no failure.
	ended := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool {
		return !TaskEnded(&t) || t.Status.State == swarm.TaskStateShutdown
	})
	if len(ended) == 0 {
		if newest.Status.State == swarm.TaskStateStarting && settled && keepsHealthcheck(newest) {
			return starting("the image's health check has not passed"), ""
		}
		if newest.Status.State == swarm.TaskStatePreparing && newest.Status.Err == "" {
			return plugin.InstanceStatus{State: plugin.InstanceStarting, Reason: "its machine pulls the image", Pulling: true}, ""
		}
		return starting(newest.Status.Err), "" // The error may be "no suitable node", for example.
	}
	last := &ended[0]
	switch {
	case last.Status.State == swarm.TaskStateComplete && !willRestart(last):
		return completed("ended " + DescribeTaskEnd(last)), last.ID
	case len(ended) >= maxExits:
		return keepsExiting(len(ended), ", the last time "+DescribeTaskEnd(last)), last.ID
	case !willRestart(last), limitsRestarts(last) && !slices.ContainsFunc(tasks, TaskStays):
		return failed("ended " + DescribeTaskEnd(last)), last.ID
	}
	return starting("ended " + DescribeTaskEnd(last)), ""
}

// newestFirst orders the tasks of a slot. The one that stays is the newest, even if a wrong clock has dated others later.
func newestFirst(a, b swarm.Task) int {
	switch {
	case TaskStays(a) == TaskStays(b):
		return b.CreatedAt.Compare(a.CreatedAt)
	case TaskStays(a):
		return -1
	}
	return 1
}

// keepsHealthcheck reports whether the swarm waits for the HEALTHCHECK of a task's image.
func keepsHealthcheck(t *swarm.Task) bool {
	c := t.Spec.ContainerSpec
	return c == nil || c.Healthcheck == nil || len(c.Healthcheck.Test) == 0
}

// TaskEnded reports whether a task will never run again.
func TaskEnded(t *swarm.Task) bool {
	switch t.Status.State {
	case swarm.TaskStateComplete, swarm.TaskStateShutdown, swarm.TaskStateFailed,
		swarm.TaskStateRejected, swarm.TaskStateRemove, swarm.TaskStateOrphaned:
		return true
	}
	return false
}

// TaskStays reports whether the swarm wants a task to run, now or after the delay of a restart.
func TaskStays(t swarm.Task) bool {
	return t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady
}

// willRestart reports whether the swarm starts a new task in place of a task that has ended.
func willRestart(t *swarm.Task) bool {
	policy := t.Spec.RestartPolicy
	if policy == nil || policy.Condition == swarm.RestartPolicyConditionAny {
		return true
	}
	return policy.Condition == swarm.RestartPolicyConditionOnFailure && t.Status.State != swarm.TaskStateComplete
}

// limitsRestarts reports whether the swarm stops to replace the tasks of a slot after some attempts.
func limitsRestarts(t *swarm.Task) bool {
	policy := t.Spec.RestartPolicy
	return policy != nil && policy.MaxAttempts != nil && *policy.MaxAttempts > 0
}

// DescribeTaskEnd describes how a task has ended.
func DescribeTaskEnd(t *swarm.Task) string {
	code := 0
	if c := t.Status.ContainerStatus; c != nil {
		code = c.ExitCode
	}
	if err := t.Status.Err; err != "" && err != fmt.Sprintf("task: non-zero exit (%d)", code) {
		return "with an error: " + err + taskPullHint(err)
	}
	// A swarm does not say whether the kernel has killed a task, and the container may be on another machine.
	if r := t.Spec.Resources; code == killedCode && r != nil && r.Limits != nil && r.Limits.MemoryBytes > 0 {
		limit := amount.Bytes(uint64(r.Limits.MemoryBytes))
		return fmt.Sprintf("with exit code %d, probably because it reached its memory limit of %s", code, limit)
	}
	return fmt.Sprintf("with exit code %d", code)
}

// taskPullHint returns the end of a message about a task whose image could not be pulled, or else "". Most releases of
// Docker only log why the pull has failed, and then report that the image is missing.
func taskPullHint(failure string) string {
	const seeLog = `; the pull has failed, and "journalctl -u docker" on the machine says why`
	_, name, isMissing := strings.Cut(failure, "No such image: ")
	switch {
	case !isMissing:
		return plugin.RateLimitHint(failure)
	case strings.HasPrefix(name, "sha256:"): // The engine does not pull an ID.
		return ""
	case strings.HasPrefix(name, registry.LoopbackAddr):
		return seeLog
	}
	return seeLog + "; at a rate limit, " + plugin.RateLimitRemedy
}
