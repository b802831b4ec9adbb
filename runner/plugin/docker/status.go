package docker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

const (
	maxEnds = 3               // how often a container may end before it has failed
	settled = 5 * time.Second // how long a container without a health check runs until it is ready
)

// lastLines is how many lines of a failed instance are shown.
const lastLines = "20"

// maxTail limits the last lines of a container or task, in bytes.
const maxTail = 8 << 10

func (s containerSet) status(ctx context.Context) ([]plugin.InstanceStatus, error) {
	all := make([]plugin.InstanceStatus, len(s.list))
	for i, c := range s.list {
		found, err := s.engine.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return nil, errs.New(errs.Unavailable, "inspect container %s: %w", ContainerName(c), err)
		}
		all[i] = ContainerStatus(found.Container, time.Now())
		all[i].Name = ContainerName(c)
		if all[i].State == plugin.InstanceFailed {
			all[i].Output = s.engine.ContainerTail(ctx, c.ID, lastLines)
		}
	}
	return all, nil
}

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

// ContainerTail returns the last lines of a container's output, or "" if the engine cannot read its logs. Lines is their
// number, or "" for all.
func (e *Engine) ContainerTail(ctx context.Context, id, lines string) string {
	return tail(e.ContainerLogs(ctx, id, client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: lines}))
}

// tail returns the last lines of an instance, "" if the engine cannot read its logs.
func tail(logs io.ReadCloser, err error) string {
	if err != nil {
		return ""
	}
	defer logs.Close()
	var text bytes.Buffer
	if _, err := stdcopy.StdCopy(&text, &text, logs); err != nil {
		return ""
	}
	lines := text.Bytes()
	return string(lines[max(0, len(lines)-maxTail):])
}
