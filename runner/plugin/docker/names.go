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
	"waypoint/internal/pace"
	"waypoint/internal/shorten"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// The engine resolves the name of an app to all its containers, also to those of a version that does not serve. So the
// entrypoint of each other container corrects the name in /etc/hosts, as the cluster tells it to. This file has what
// the platform contributes to that.
const (
	envNetwork = "WAYPOINT_ENTRYPOINT_NETWORK"
	// namesWritten is how long the entrypoints of other apps may need after a release to change /etc/hosts.
	namesWritten = time.Second
	// namesReread is how long Go programs may need after a release to see the change, because they cache /etc/hosts.
	namesReread = namesWritten + 5*time.Second
	// subnetTimeout is how long a swarm may take to give a new network its subnet.
	subnetTimeout = 10 * time.Second
)

// networkVariable returns the variable that tells the entrypoint about the project's network. If it returns nothing,
// the entrypoint leaves all names to the engine.
func (l *launch) networkVariable(ctx context.Context, e *engine.Engine, name string) []string {
	if l.labels[engine.LabelNames] != "true" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, subnetTimeout)
	defer cancel()
	for range pace.Backoff(ctx, 20*time.Millisecond, time.Second) {
		found, err := e.NetworkInspect(ctx, name, client.NetworkInspectOptions{})
		for _, config := range found.Network.IPAM.Config {
			if config.Subnet.Addr().Is4() {
				return []string{envNetwork + "=" + name + "," + config.Subnet.String()}
			}
		}
		// Only the network of a swarm gets its subnet later.
		if err == nil && found.Network.Scope == "local" {
			break
		}
	}
	return nil
}

// awaitNames waits until other apps no longer resolve the app's name to a deployment that was replaced and still runs.
func awaitNames(ctx context.Context, e *engine.Engine, req *plugin.SuspendRequest) error {
	if req.AtOnce {
		return nil
	}
	labels := engine.WorkspaceLabels(req.App)
	labels[engine.LabelNames] = "true"
	running, err := findRivals(ctx, e, labels)
	if err != nil {
		return err
	}
	stillRuns := slices.ContainsFunc(running, func(r rival) bool { return r.labels[engine.LabelDeployment] == req.ID })
	if !stillRuns {
		return nil
	}
	callers := map[string]bool{} // the IDs of the other apps' deployments
	for _, r := range running {
		if r.labels[engine.LabelApp] != req.App.Name {
			callers[r.labels[engine.LabelDeployment]] = true
		}
	}
	if len(callers) == 0 {
		return nil
	}
	// Both timers start now, so that the check of the callers does not add to the wait.
	done := time.After(namesWritten)
	reread := time.After(namesReread)
	check := func(deployment string) error { return checkRereadsHosts(ctx, e, deployment) }
	if engine.Each(slices.Collect(maps.Keys(callers)), check) != nil {
		fmt.Fprintf(req.Output, "wait %s: Go programs in other apps may still use the address of v%d\n",
			namesReread, req.Sequence)
		done = reread
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return errs.New(errs.Canceled, "wait until other apps use the released version: %w", context.Cause(ctx))
	}
}

// checkRereadsHosts returns an error unless the programs of a deployment read /etc/hosts for each lookup. It asks the
// entrypoint of one container on this machine, because all containers of a deployment run the same programs.
func checkRereadsHosts(ctx context.Context, e *engine.Engine, deployment string) error {
	ctx, cancel := context.WithTimeout(ctx, namesReread)
	defer cancel()
	ofDeployment := engine.WithLabels(map[string]string{engine.LabelDeployment: deployment})
	found, err := e.ContainerList(ctx, client.ContainerListOptions{Filters: ofDeployment})
	if err != nil {
		return err
	}
	if len(found.Items) == 0 {
		return errors.New("no container runs on this machine")
	}
	var complaint shorten.Tail
	code, err := e.Exec(ctx, found.Items[0].ID, engine.EntrypointCommand("--fresh-hosts"), io.Discard, &complaint)
	if err == nil && code != 0 {
		err = complaint.Explain(fmt.Errorf("exit code %d", code))
	}
	return err
}
