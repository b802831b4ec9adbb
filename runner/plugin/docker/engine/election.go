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

// electionTimeout is how long a deployment waits for the managers of the swarm to elect a leader. If the old one
// dies soon after another manager has returned, that takes them up to a minute.
const electionTimeout = 90 * time.Second

// leaderless reports whether a manager could not get an answer from the leader of its swarm. Each manager forwards
// all calls there, reads too. The HTTP status does not tell: it is 500, or 503 as from an engine that is no manager.
func leaderless(err error) bool {
	return err != nil && slices.ContainsFunc([]string{
		"code = DeadlineExceeded", "code = Unavailable", "does not have a leader", "lost leader status",
	}, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// withLeader repeats a call while the swarm elects a leader. A call that failed may have had its effect.
func withLeader[T any](ctx context.Context, call func() (T, error)) (T, error) {
	pause := backoff.New(250*time.Millisecond, 2*time.Second)
	for begun := time.Now(); ; {
		result, err := call()
		if !leaderless(err) {
			return result, err
		}
		if time.Since(begun) > electionTimeout || pause.Wait(ctx) != nil {
			// Not wrapped, so that nobody takes its status for that of a worker.
			return result, errs.New(errs.Unavailable, `the swarm has no leader (see "docker node ls"): %s`, err.Error())
		}
	}
}

// Managers has the calls of the client that go to the leader of a swarm, and makes them outlast an election.
type Managers struct{ api *client.Client }

func (m Managers) NodeList(ctx context.Context, options client.NodeListOptions) (client.NodeListResult, error) {
	return withLeader(ctx, func() (client.NodeListResult, error) { return m.api.NodeList(ctx, options) })
}

func (m Managers) NodeInspect(ctx context.Context, id string, options client.NodeInspectOptions) (client.NodeInspectResult, error) {
	return withLeader(ctx, func() (client.NodeInspectResult, error) { return m.api.NodeInspect(ctx, id, options) })
}

func (m Managers) TaskList(ctx context.Context, options client.TaskListOptions) (client.TaskListResult, error) {
	return withLeader(ctx, func() (client.TaskListResult, error) { return m.api.TaskList(ctx, options) })
}

func (m Managers) ServiceList(ctx context.Context, options client.ServiceListOptions) (client.ServiceListResult, error) {
	return withLeader(ctx, func() (client.ServiceListResult, error) { return m.api.ServiceList(ctx, options) })
}

func (m Managers) ServiceRemove(ctx context.Context, id string, options client.ServiceRemoveOptions) (client.ServiceRemoveResult, error) {
	return withLeader(ctx, func() (client.ServiceRemoveResult, error) { return m.api.ServiceRemove(ctx, id, options) })
}

func (m Managers) NetworkCreate(ctx context.Context, name string, options client.NetworkCreateOptions) (client.NetworkCreateResult, error) {
	return withLeader(ctx, func() (client.NetworkCreateResult, error) { return m.api.NetworkCreate(ctx, name, options) })
}

func (m Managers) NetworkRemove(ctx context.Context, id string, options client.NetworkRemoveOptions) (client.NetworkRemoveResult, error) {
	return withLeader(ctx, func() (client.NetworkRemoveResult, error) { return m.api.NetworkRemove(ctx, id, options) })
}

func (m Managers) ServiceCreate(ctx context.Context, options client.ServiceCreateOptions) (client.ServiceCreateResult, error) {
	attempts := 0
	return withLeader(ctx, func() (client.ServiceCreateResult, error) {
		attempts++
		made, err := m.api.ServiceCreate(ctx, options)
		if attempts > 1 && errdefs.IsConflict(err) { // only the answer was lost
			found, err := m.api.ServiceInspect(ctx, options.Spec.Name, client.ServiceInspectOptions{})
			return client.ServiceCreateResult{ID: found.Service.ID}, err
		}
		return made, err
	})
}

// ChangeService applies a change, which must do no harm twice, to the current specification of a service.
func (m Managers) ChangeService(ctx context.Context, id string, change func(*swarm.ServiceSpec)) error {
	_, err := withLeader(ctx, func() (none client.ServiceUpdateResult, _ error) {
		current, err := m.api.ServiceInspect(ctx, id, client.ServiceInspectOptions{})
		if err != nil {
			return none, err
		}
		change(&current.Service.Spec)
		return m.api.ServiceUpdate(ctx, id, client.ServiceUpdateOptions{Version: current.Service.Version, Spec: current.Service.Spec})
	})
	return err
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
