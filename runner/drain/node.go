package drain

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/engine"
)

const (
	// nodeLimit is how long a node may take to find the managers again after a reboot.
	nodeLimit = time.Minute
	// stopMargin is how long a task may take to end beyond its grace period. It includes the time that the swarm needs
	// to notice that a machine is off.
	stopMargin = time.Minute
)

// findNode returns the ID of a machine's node, or "".
func findNode(nodes []swarm.Node, host string) string {
	if node := engine.NodeNamed(nodes, host); node != nil {
		return node.ID
	}
	return ""
}

func takesTasks(n swarm.Node) bool {
	return n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
}

func (j *job) changeNode(ctx context.Context, change func(*swarm.NodeSpec)) error {
	if err := j.engine.Managers.ChangeNode(ctx, j.node, change); err != nil {
		return errs.New(errs.Unavailable, "change the availability of %s in the swarm: %w", j.host, err)
	}
	return nil
}

// pauseNode keeps new tasks off the node, and records the availability that the node had.
func (j *job) pauseNode(ctx context.Context) error {
	return j.changeNode(ctx, func(spec *swarm.NodeSpec) {
		if spec.Labels == nil {
			spec.Labels = map[string]string{}
		}
		if spec.Labels[engine.LabelDrained] == "" {
			spec.Labels[engine.LabelDrained] = string(spec.Availability)
		}
		if spec.Availability == swarm.NodeAvailabilityActive {
			spec.Availability = swarm.NodeAvailabilityPause
		}
	})
}

// restoreNode gives the node the availability that pauseNode has recorded. A node that was drained by hand stays so.
func (j *job) restoreNode(ctx context.Context) error {
	return j.changeNode(ctx, func(spec *swarm.NodeSpec) {
		if before := spec.Labels[engine.LabelDrained]; before != "" {
			spec.Availability = swarm.NodeAvailability(before)
			delete(spec.Labels, engine.LabelDrained)
		}
	})
}

// drainNode stops the tasks that are left on the node, and waits until they have ended.
func (j *job) drainNode(ctx context.Context) error {
	fmt.Fprintf(j.output, "stopping what is left on %s\n", j.host)
	err := j.changeNode(ctx, func(spec *swarm.NodeSpec) { spec.Availability = swarm.NodeAvailabilityDrain })
	if err != nil {
		return err
	}
	return await(ctx, engine.StopSeconds*time.Second+stopMargin, func() (string, error) {
		nodes, err := j.engine.Managers.Nodes(ctx)
		if err != nil {
			return "", err
		}
		tasks, err := j.tasks(ctx, client.Filters{}.Add("node", j.node))
		if err != nil {
			return "", err
		}
		left := newLayout(tasks, nodes).unfinished[j.node]
		if left == 0 {
			return "", nil
		}
		return fmt.Sprintf(`%s to end on %s: see "docker node ps %[2]s"`, amount.Count(left, "container"), j.host), nil
	})
}

// awaitNode waits until the node is in contact with the managers and, if it is a manager, counts for their quorum.
func (j *job) awaitNode(ctx context.Context) error {
	isBack := func(n swarm.Node) bool {
		reachable := n.ManagerStatus == nil || n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		return n.ID == j.node && n.Status.State == swarm.NodeStateReady && reachable
	}
	return await(ctx, nodeLimit, func() (string, error) {
		nodes, err := j.engine.Managers.Nodes(ctx)
		if slices.ContainsFunc(nodes, isBack) {
			return "", nil
		}
		return j.host + ` to be ready in the swarm: see "docker node ls"`, err
	})
}

func (j *job) tasks(ctx context.Context, filters client.Filters) ([]swarm.Task, error) {
	found, err := j.engine.Managers.TaskList(ctx, client.TaskListOptions{Filters: filters})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the containers of the swarm: %w", err)
	}
	return found.Items, nil
}
