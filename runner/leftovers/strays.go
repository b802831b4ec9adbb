package leftovers

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// RemoveStrays removes the containers of this machine, and the services, that carry the labels of an app's workspace but
// belong to none of its deployments and databases. They would answer to the names of the workspace's apps. Their named
// volumes stay. Recorded returns the IDs that the cluster knows.
func RemoveStrays(
	ctx context.Context, app plugin.App, recorded func(context.Context) ([]string, error), output io.Writer,
) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return context.Cause(ctx) // A job that needs an engine reports that it is missing.
	}
	defer e.Close()
	present, err := labelsInWorkspace(ctx, e, app)
	if err != nil || len(present) == 0 {
		return err
	}
	// The cluster is asked last, because another job records a deployment before it creates its containers.
	handled, err := recorded(ctx)
	if err != nil {
		return err
	}
	for _, labels := range present {
		kind := engine.LabelDeployment
		if labels[engine.LabelDeployment] == "" {
			kind = engine.LabelDatabase
		}
		id := labels[kind]
		if id == "" || slices.Contains(handled, id) {
			continue
		}
		handled = append(handled, id)
		fmt.Fprintf(output, "remove the containers of %s, which an earlier workspace %s has left\n",
			cmp.Or(labels[engine.LabelApp], "a database"), app.Workspace)
		// The relay goes first, because it can be found only through its deployment.
		if err := engine.RemoveAll(ctx, e, map[string]string{engine.LabelRelay: id}); err != nil {
			return err
		}
		stray := engine.WorkspaceLabels(app)
		stray[kind] = id
		if err := engine.RemoveAll(ctx, e, stray); err != nil {
			return err
		}
	}
	return nil
}

// labelsInWorkspace returns the labels of each container and service of an app's workspace.
func labelsInWorkspace(ctx context.Context, e *engine.Engine, app plugin.App) ([]map[string]string, error) {
	containers, err := e.Containers(ctx, engine.WorkspaceLabels(app))
	if err != nil {
		return nil, err
	}
	services, err := e.Services(ctx, engine.WorkspaceLabels(app))
	var all []map[string]string
	for _, c := range containers {
		all = append(all, c.Labels)
	}
	for _, s := range services {
		all = append(all, s.Spec.Labels)
	}
	return all, err
}
