package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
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
func (l *launch) networkVariable(ctx context.Context, e *engine.Engine, name string) []string {
	if l.labels[engine.LabelNames] == "" {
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
func awaitNames(ctx context.Context, e *engine.Engine, req *plugin.SuspendRequest) error {
	labels := engine.WorkspaceLabels(req.App)
	labels[engine.LabelNames] = "true"
	all, err := findRivals(ctx, e, labels)
	if err != nil || !slices.ContainsFunc(all, func(r rival) bool { return r.labels[engine.LabelDeployment] == req.ID }) {
		return err
	}
	callers := map[string]bool{}
	for _, r := range all {
		if r.labels[engine.LabelApp] != req.App.Name {
			callers[r.labels[engine.LabelDeployment]] = true
		}
	}
	if len(callers) == 0 {
		return nil
	}
	written, reread := time.After(namesWritten), time.After(namesReread)
	if engine.Each(slices.Collect(maps.Keys(callers)), func(id string) error { return checkFreshHosts(ctx, e, id) }) != nil {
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
func checkFreshHosts(ctx context.Context, e *engine.Engine, deployment string) error {
	ctx, cancel := context.WithTimeout(ctx, namesReread)
	defer cancel()
	found, err := e.ContainerList(ctx, client.ContainerListOptions{Filters: engine.WithLabels(map[string]string{engine.LabelDeployment: deployment})})
	if err != nil {
		return err
	}
	if len(found.Items) == 0 {
		return errors.New("no container runs on this machine")
	}
	code, err := e.Exec(ctx, found.Items[0].ID, engine.EntrypointCommand("--fresh-hosts"), io.Discard, io.Discard)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	return err
}
