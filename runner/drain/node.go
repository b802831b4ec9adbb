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
	"waypoint/runner/job"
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

func (r *run) changeNode(ctx context.Context, change func(*swarm.NodeSpec)) error {
	if err := r.engine.Managers.ChangeNode(ctx, r.node, change); err != nil {
		return errs.New(errs.Unavailable, "change the availability of %s in the swarm: %w", r.host, err)
	}
	return nil
}

// pauseNode keeps new tasks off the node, and records the availability that the node had.
func (r *run) pauseNode(ctx context.Context) error {
	return r.changeNode(ctx, func(spec *swarm.NodeSpec) {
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
func (r *run) restoreNode(ctx context.Context) error {
	return r.changeNode(ctx, func(spec *swarm.NodeSpec) {
		delete(spec.Labels, engine.LabelLost) // The job that has set it may have been lost.
		if before := spec.Labels[engine.LabelDrained]; before != "" {
			spec.Availability = swarm.NodeAvailability(before)
			delete(spec.Labels, engine.LabelDrained)
		}
	})
}

// drainNode stops the tasks that are left on the node, and waits until they have ended.
func (r *run) drainNode(ctx context.Context) error {
	fmt.Fprintf(r.output, "stopping what is left on %s\n", r.host)
	err := r.changeNode(ctx, func(spec *swarm.NodeSpec) { spec.Availability = swarm.NodeAvailabilityDrain })
	if err != nil {
		return err
	}
	return job.Await(ctx, engine.StopSeconds*time.Second+stopMargin, func() (string, error) {
		nodes, err := r.engine.Managers.Nodes(ctx)
		if err != nil {
			return "", err
		}
		tasks, err := r.tasks(ctx, client.Filters{}.Add("node", r.node))
		if err != nil {
			return "", err
		}
		left := newLayout(tasks, nodes).unfinished[r.node]
		if left == 0 {
			return "", nil
		}
		return fmt.Sprintf(`%s to end on %s: see "docker node ps %[2]s"`, amount.Count(left, "container"), r.host), nil
	})
}

// awaitNode waits until the node is in contact with the managers and, if it is a manager, counts for their quorum.
func (r *run) awaitNode(ctx context.Context) error {
	isBack := func(n swarm.Node) bool {
		reachable := n.ManagerStatus == nil || n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		return n.ID == r.node && n.Status.State == swarm.NodeStateReady && reachable
	}
	return job.Await(ctx, nodeLimit, func() (string, error) {
		nodes, err := r.engine.Managers.Nodes(ctx)
		if slices.ContainsFunc(nodes, isBack) {
			return "", nil
		}
		return r.host + ` to be ready in the swarm: see "docker node ls"`, err
	})
}

func (r *run) tasks(ctx context.Context, filters client.Filters) ([]swarm.Task, error) {
	found, err := r.engine.Managers.TaskList(ctx, client.TaskListOptions{Filters: filters})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the containers of the swarm: %w", err)
	}
	return found.Items, nil
}
