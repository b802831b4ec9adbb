package swarm

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Labels returns a function that asks the cluster for the labels of its machines.
func Labels(cluster runnerpb.RunnerServiceClient) plugin.Labels {
	return func(ctx context.Context) (map[string]map[string]string, error) {
		answer, err := cluster.GetSwarm(ctx, &runnerpb.GetSwarmRequest{})
		if err != nil {
			return nil, fmt.Errorf("ask the cluster for the labels of its machines: %w", err)
		}
		return byMachine(answer.GetLabels()), nil
	}
}

// Spare returns a function that asks the cluster for its spare machine.
func Spare(cluster runnerpb.RunnerServiceClient) plugin.Spare {
	return func(ctx context.Context) string {
		answer, _ := cluster.GetSwarm(ctx, &runnerpb.GetSwarmRequest{}) // No job fails for a preference.
		return answer.GetSpare()
	}
}

func byMachine(list []*machinepb.Labels) map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, labels := range list {
		all[strings.ToLower(labels.GetMachine())] = labels.GetValues()
	}
	return all
}

// hasStaleLabels reports whether a node has other labels than its machine has in the cluster. Only a manager knows.
func (v view) hasStaleLabels() bool {
	return slices.ContainsFunc(v.engine.Nodes, func(n Node) bool {
		return !maps.Equal(v.engine.Labels[n.ID], engine.LabelsOfHost(v.labels, n.Host))
	})
}

// relabel gives the nodes the labels of their machines, so that the swarm can follow the placement of apps.
func (m *Member) relabel(ctx context.Context, v view, output io.Writer) error {
	if !v.hasStaleLabels() {
		return nil
	}
	fmt.Fprintln(output, "giving the nodes the labels of their machines")
	return m.config.Engine.Label(ctx, Labels(m.cluster))
}

// Label gives each node the labels of its machine.
func (Docker) Label(ctx context.Context, labels plugin.Labels) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	return e.Managers.LabelMachines(ctx, labels)
}
