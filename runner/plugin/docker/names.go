package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

// The engine leads the name of an app to all its containers. Where that is wrong, the entrypoint of each other container
// corrects it in /etc/hosts, as the cluster tells it. This file has what the entrypoint needs of the platform for that.
const (
	envNetwork = "WAYPOINT_ENTRYPOINT_NETWORK"
	// How long other apps may go on using a version's addresses after the release of the next one.
	namesWritten = time.Second                  // until their entrypoints have changed /etc/hosts
	namesReread  = namesWritten + 5*time.Second // and Go programs, which cache it, have read it again
	// subnetTimeout is how long a swarm may take to give a new network its subnet.
	subnetTimeout = 10 * time.Second
)

// networkVariable returns the variable that tells the entrypoint about the project's network. Without one, names are left to the engine.
func (l *launch) networkVariable(ctx context.Context, e *Engine, name string) []string {
	if l.labels[LabelNames] == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, subnetTimeout)
	defer cancel()
	for pause := backoff.New(20*time.Millisecond, time.Second); ; {
		found, err := e.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
		for _, config := range found.Network.IPAM.Config {
			if config.Subnet.Addr().Is4() {
				return []string{envNetwork + "=" + name + "," + config.Subnet.String()}
			}
		}
		if err == nil && found.Network.Scope == "local" || pause.Wait(ctx) != nil {
			return nil
		}
	}
}

// awaitNames waits until other apps no longer lead the app's name to a deployment that runs and has been replaced.
func awaitNames(ctx context.Context, e *Engine, req *plugin.SuspendRequest) error {
	labels := WorkspaceLabels(req.App)
	labels[LabelNames] = "true"
	all, err := findRivals(ctx, e, labels)
	if err != nil || !slices.ContainsFunc(all, func(r rival) bool { return r.labels[LabelDeployment] == req.ID }) {
		return err
	}
	callers := map[string]bool{}
	for _, r := range all {
		if r.labels[LabelApp] != req.App.Name {
			callers[r.labels[LabelDeployment]] = true
		}
	}
	if len(callers) == 0 {
		return nil
	}
	written, reread := time.After(namesWritten), time.After(namesReread)
	if Each(slices.Collect(maps.Keys(callers)), func(id string) error { return checkFreshHosts(ctx, e, id) }) != nil {
		fmt.Fprintf(req.Output, "wait %s: Go programs in other apps may still use the address of v%d\n", namesReread, req.Sequence)
		written = reread
	}
	select {
	case <-written:
		return nil
	case <-ctx.Done():
		return errs.New(errs.Canceled, "wait until other apps use the released version: %w", context.Cause(ctx))
	}
}

// checkFreshHosts returns an error unless the programs of a deployment read /etc/hosts for each lookup. One container on this
// machine speaks for all.
func checkFreshHosts(ctx context.Context, e *Engine, deployment string) error {
	ctx, cancel := context.WithTimeout(ctx, namesReread)
	defer cancel()
	found, err := e.ContainerList(ctx, client.ContainerListOptions{Filters: WithLabels(map[string]string{LabelDeployment: deployment})})
	if err != nil {
		return err
	}
	if len(found.Items) == 0 {
		return errors.New("no container runs on this machine")
	}
	code, err := e.Exec(ctx, found.Items[0].ID, EntrypointCommand("--fresh-hosts"), io.Discard, io.Discard)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}

// EntrypointCommand runs the entrypoint of a container with an option. One of release 0.1, which a pushed image may have, takes that for a
// command: it must not attach as another instance, nor try again.
func EntrypointCommand(option string) client.ExecCreateOptions {
	return client.ExecCreateOptions{
		Cmd: []string{image.EntrypointPath, option}, WorkingDir: "/",
		Env: []string{"WAYPOINT_ENTRYPOINT_DISABLE=1", "WAYPOINT_ENTRYPOINT_RESTART=never"},
	}
}

// ownHosts lets a container that runs as another user than root write its /etc/hosts, which lasts over restarts. If that fails, its
// entrypoint says so when it matters. An entrypoint that the image has elsewhere is not run as root: the app may have replaced it.
func ownHosts(ctx context.Context, e *Engine, id string) {
	found, err := e.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	c := found.Container
	if err != nil || slices.Contains([]string{"", "0", "root"}, c.Config.User) || c.HostConfig.ReadonlyRootfs || c.Path != image.EntrypointPath {
		return
	}
	options := EntrypointCommand("--own-hosts")
	options.User = "0"
	made, err := e.ExecCreate(ctx, id, options)
	if err == nil {
		_, _ = e.ExecStart(ctx, made.ID, client.ExecStartOptions{Detach: true})
	}
}

// PrepareTasks lets the entrypoints in the containers that a swarm starts on this machine correct the names of apps, whatever
// their user. It returns when ctx ends, and outlasts restarts of the engine.
func PrepareTasks(ctx context.Context) {
	for pause := backoff.New(time.Second, 15*time.Second); ; {
		if e, err := Connect(ctx); err == nil {
			prepareTasks(ctx, e)
			e.Close()
		}
		if pause.Wait(ctx) != nil {
			return
		}
	}
}

// prepareTasks is PrepareTasks until the engine fails.
func prepareTasks(ctx context.Context, e *Engine) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks := func() client.Filters { return client.Filters{}.Add("label", LabelNames, LabelTask) }
	stream := e.Events(ctx, client.EventsListOptions{Filters: tasks().Add("type", string(events.ContainerEventType)).Add("event", string(events.ActionStart))})
	found, err := e.ContainerList(ctx, client.ContainerListOptions{Filters: tasks()})
	if err != nil {
		return
	}
	for _, c := range found.Items {
		ownHosts(ctx, e, c.ID)
	}
	for {
		select {
		case event := <-stream.Messages:
			ownHosts(ctx, e, event.Actor.ID)
		case <-stream.Err:
			return
		}
	}
}
