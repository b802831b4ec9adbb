package engine

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
)

// electionTimeout is how long a call waits for the managers of the swarm to elect a leader. If the old leader dies soon
// after another manager has returned, an election takes up to a minute.
const electionTimeout = 90 * time.Second

// isLeaderless reports whether a manager could not get an answer from the leader of its swarm. Each manager forwards
// all calls to the leader, reads too. Only the error's text tells: the HTTP status is 500, or the same 503 as from an
// engine that is no manager.
func isLeaderless(err error) bool {
	if err == nil {
		return false
	}
	texts := []string{"code = DeadlineExceeded", "code = Unavailable", "does not have a leader", "lost leader status"}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// withLeader repeats a call while the swarm elects a leader. A call that failed may have had its effect.
func withLeader[T any](ctx context.Context, call func() (T, error)) (T, error) {
	pause := backoff.New(250*time.Millisecond, 2*time.Second)
	begun := time.Now()
	for {
		result, err := call()
		if !isLeaderless(err) {
			return result, err
		}
		if time.Since(begun) > electionTimeout || pause.Wait(ctx) != nil {
			return result, errNoLeader(err)
		}
	}
}

// errNoLeader returns the error for a call that no leader has answered. It does not wrap the call's last error, so that
// no caller takes its HTTP status for the answer of a worker.
func errNoLeader(last error) error {
	return errs.New(errs.Unavailable, `the swarm has no leader (see "docker node ls"): %s`, last.Error())
}

// Managers has the calls of Docker's client that go to the leader of a swarm. Each method repeats its call while the
// swarm elects a leader.
type Managers struct{ api *client.Client }

// Nodes returns the nodes of the swarm.
func (m Managers) Nodes(ctx context.Context) ([]swarm.Node, error) {
	found, err := withLeader(ctx, func() (client.NodeListResult, error) {
		return m.api.NodeList(ctx, client.NodeListOptions{})
	})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the machines of the swarm: %w", err)
	}
	return found.Items, nil
}

// NodeInspect returns a node of the swarm.
func (m Managers) NodeInspect(
	ctx context.Context, id string, options client.NodeInspectOptions,
) (client.NodeInspectResult, error) {
	return withLeader(ctx, func() (client.NodeInspectResult, error) { return m.api.NodeInspect(ctx, id, options) })
}

// TaskList lists tasks.
func (m Managers) TaskList(ctx context.Context, options client.TaskListOptions) (client.TaskListResult, error) {
	return withLeader(ctx, func() (client.TaskListResult, error) { return m.api.TaskList(ctx, options) })
}

// ServiceList lists services.
func (m Managers) ServiceList(
	ctx context.Context, options client.ServiceListOptions,
) (client.ServiceListResult, error) {
	return withLeader(ctx, func() (client.ServiceListResult, error) { return m.api.ServiceList(ctx, options) })
}

// ServiceInspect returns a service as it is now.
func (m Managers) ServiceInspect(ctx context.Context, id string) (swarm.Service, error) {
	found, err := withLeader(ctx, func() (client.ServiceInspectResult, error) {
		return m.api.ServiceInspect(ctx, id, client.ServiceInspectOptions{})
	})
	return found.Service, err
}

// ServiceRemove removes a service.
func (m Managers) ServiceRemove(
	ctx context.Context, id string, options client.ServiceRemoveOptions,
) (client.ServiceRemoveResult, error) {
	return withLeader(ctx, func() (client.ServiceRemoveResult, error) { return m.api.ServiceRemove(ctx, id, options) })
}

// NetworkCreate creates a network.
func (m Managers) NetworkCreate(
	ctx context.Context, name string, options client.NetworkCreateOptions,
) (client.NetworkCreateResult, error) {
	return withLeader(ctx, func() (client.NetworkCreateResult, error) {
		return m.api.NetworkCreate(ctx, name, options)
	})
}

// NetworkRemove removes a network.
func (m Managers) NetworkRemove(
	ctx context.Context, id string, options client.NetworkRemoveOptions,
) (client.NetworkRemoveResult, error) {
	return withLeader(ctx, func() (client.NetworkRemoveResult, error) { return m.api.NetworkRemove(ctx, id, options) })
}

// ServiceCreate creates a service.
func (m Managers) ServiceCreate(
	ctx context.Context, options client.ServiceCreateOptions,
) (client.ServiceCreateResult, error) {
	attempts := 0
	return withLeader(ctx, func() (client.ServiceCreateResult, error) {
		attempts++
		created, err := m.api.ServiceCreate(ctx, options)
		if attempts > 1 && errdefs.IsConflict(err) {
			// An earlier attempt has created the service, and only its answer was lost.
			found, err := m.api.ServiceInspect(ctx, options.Spec.Name, client.ServiceInspectOptions{})
			return client.ServiceCreateResult{ID: found.Service.ID}, err
		}
		return created, err
	})
}

// ChangeService applies a change to the current specification of a service. The change must be idempotent.
func (m Managers) ChangeService(ctx context.Context, id string, change func(*swarm.ServiceSpec)) error {
	return readAndUpdate(ctx, func() (client.ServiceUpdateResult, error) {
		found, err := m.api.ServiceInspect(ctx, id, client.ServiceInspectOptions{})
		if err != nil {
			return client.ServiceUpdateResult{}, err
		}
		current := found.Service
		change(&current.Spec)
		return m.api.ServiceUpdate(ctx, id, client.ServiceUpdateOptions{Version: current.Version, Spec: current.Spec})
	})
}

// ChangeNode applies a change to the current specification of a node. The change must be idempotent.
func (m Managers) ChangeNode(ctx context.Context, id string, change func(*swarm.NodeSpec)) error {
	return readAndUpdate(ctx, func() (client.NodeUpdateResult, error) {
		found, err := m.api.NodeInspect(ctx, id, client.NodeInspectOptions{})
		if err != nil {
			return client.NodeUpdateResult{}, err
		}
		current := found.Node
		change(&current.Spec)
		return m.api.NodeUpdate(ctx, id, client.NodeUpdateOptions{Version: current.Version, Spec: current.Spec})
	})
}

// ChangeSwarm applies a change to the current specification of the swarm. The change must be idempotent.
func (m Managers) ChangeSwarm(ctx context.Context, change func(*swarm.Spec)) error {
	return readAndUpdate(ctx, func() (client.SwarmUpdateResult, error) {
		found, err := m.api.SwarmInspect(ctx, client.SwarmInspectOptions{})
		if err != nil {
			return client.SwarmUpdateResult{}, err
		}

		current := found.Swarm
		change(&current.Spec)
		return m.api.SwarmUpdate(ctx, client.SwarmUpdateOptions{Version: current.Version, Spec: current.Spec})
	})
}

// readAndUpdate repeats a call that reads an object and updates it, if the swarm itself has changed the object's
// status in between.
func readAndUpdate[T any](ctx context.Context, call func() (T, error)) error {
	const maxTries = 10
	for try := 1; ; try++ {
		_, err := withLeader(ctx, call)
		if err == nil || try == maxTries || !isOutdated(err) {
			return err
		}
	}
}

// isOutdated reports whether an update has failed because its object has changed since it was read. Only the error's
// text tells that.
func isOutdated(err error) bool { return strings.Contains(err.Error(), "update out of sequence") }

// SwarmID returns the ID of the engine's swarm, or "" if the engine is in no swarm. It waits for an election, and
// returns an error if the engine cannot change its swarm.
func (e *Engine) SwarmID(ctx context.Context) (string, error) {
	pause := backoff.New(250*time.Millisecond, 2*time.Second)
	begun := time.Now()
	for {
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

// swarmOf returns the ID of the swarm from the engine's settings. The error has the kind Unavailable if the swarm has
// no leader now.
func (e *Engine) swarmOf(settings *system.Info) (string, error) {
	info := settings.Swarm
	switch {
	case info.LocalNodeState == "" || info.LocalNodeState == swarm.LocalNodeStateInactive:
		return "", nil
	case info.Cluster != nil && info.Cluster.ID != "":
		return info.Cluster.ID, nil
	case info.LocalNodeState == swarm.LocalNodeStateActive && !info.ControlAvailable:
		return "", errs.New(errs.Invalid, "the Docker engine at %s is a worker of its swarm, and only managers can "+
			"change services: add -remote to use a runner on a manager", e.DaemonHost())
	default:
		return "", errs.New(errs.Unavailable, "the swarm of the Docker engine at %s is not ready: it is %s %s; "+
			"see \"docker info\"", e.DaemonHost(), info.LocalNodeState, info.Error)
	}
}
