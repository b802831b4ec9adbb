package docker

import (
	"context"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/runner/engine"
)

// missingSource is in the engine's error for a bind mount of a path that its machine does not have.
const missingSource = "bind source path does not exist"

// onMachine adds the machine's name to the reason for a failure, because the reason may be about that machine's files,
// ports or memory.
func onMachine(reason, host string) string {
	if host == "" {
		return reason
	}
	reason += " (on machine " + host + ")"
	if strings.Contains(reason, missingSource) {
		reason += ": create it there, or use a volume"
	}
	return reason
}

// failedOn returns the name of the machine on which the newest failed task has run, or "" if that is not known. The
// tasks must be sorted, the newest first.
func failedOn(ctx context.Context, s *engine.Service, tasks []swarm.Task) string {
	hasFailed := func(t swarm.Task) bool { return engine.TaskEnded(&t) && t.Status.State != swarm.TaskStateShutdown }
	at := slices.IndexFunc(tasks, hasFailed)
	if at < 0 || tasks[at].NodeID == "" {
		return ""
	}
	found, err := s.Engine.Managers.NodeInspect(ctx, tasks[at].NodeID, client.NodeInspectOptions{})
	if err != nil {
		return ""
	}
	return found.Node.Description.Hostname
}
