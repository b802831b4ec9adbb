package procedure

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// This file repairs a swarm whose certificates have expired while its machines were off.

// expiredFile on the named machine lists the machines whose repair is unfinished.
const expiredFile = recoveryFile + "-expired"

// renewal has the machines that are on, but not in the swarm.
type renewal struct {
	*recovery
	outside map[string]*setup.Host
	expired []string // sorted
}

// findExpired asks the machines whose runners have no role in the swarm.
func (r *recovery) findExpired(ctx context.Context, c *lifecycle.Cluster) (*renewal, error) {
	begun, err := r.host.Run(ctx, "read-file.sh", expiredFile)
	if err != nil {
		return nil, fmt.Errorf("%s: read %s: %w", r.request.Remaining, expiredFile, err)
	}
	var suspects []*machinepb.Machine
	for _, status := range c.Machines {
		runner := c.Runner(status.GetMachine().GetName())
		if runner != nil && !isInSwarm(runner) {
			suspects = append(suspects, status.GetMachine())
		}
	}
	isNamed := func(m *machinepb.Machine) bool { return m.GetName() == r.request.Remaining }
	n := &renewal{recovery: r, expired: strings.Fields(begun), outside: r.reach(ctx, slices.DeleteFunc(slices.Clone(suspects), isNamed)...)}
	if slices.ContainsFunc(suspects, isNamed) {
		n.outside[r.request.Remaining] = r.host
	}
	for name, h := range n.outside {
		answer, err := h.Run(ctx, "swarm-has-expired.sh")
		if err != nil {
			return nil, fmt.Errorf("%s: ask Docker about its swarm: %w", name, err)
		}
		if strings.TrimSpace(answer) == "yes" {
			n.expired = append(n.expired, name)
		}
	}
	slices.Sort(n.expired)
	n.expired = slices.Compact(n.expired)
	return n, nil
}

func isInSwarm(runner *runnerpb.Runner) bool {
	return runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER || runner.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_WORKER
}

func (n *renewal) run(ctx context.Context, c *lifecycle.Cluster) (*Result, error) {
	plan := lifecycle.PlanRenewal(c, n.expired)
	if err := n.Confirm(ctx, plan.Summary, "Repair the swarm?"); err != nil {
		return nil, err
	}
	if _, err := n.host.Run(ctx, "write-marker.sh", expiredFile, strings.Join(n.expired, "\n")); err != nil {
		return nil, fmt.Errorf("%s: write %s: %w", n.request.Remaining, expiredFile, err)
	}
	c, err := n.rejoin(ctx, c)
	if err != nil {
		return nil, unfinished(err)
	}
	sites := &siteRecovery{Session: n.Session, accepts: func(string) bool { return false }}
	if err := sites.run(ctx, c, plan); err != nil {
		return nil, unfinished(err)
	}
	if len(sites.waiting) > 0 {
		n.todos = append(n.todos, &lifecycle.Todo{
			Text:     "This data waits for a machine that is off: " + strings.Join(sites.waiting, ", ") + ". To see which, run:",
			Commands: []string{"waypoint status"},
		})
	}
	if _, err := n.host.Run(ctx, "remove-files.sh", newSwarmFile, expiredFile); err != nil {
		return nil, unfinished(fmt.Errorf("%s: mark the repair as finished: %w", n.request.Remaining, err))
	}
	return n.result(plan.Summary, "The swarm is repaired."), nil
}

// rejoin returns the cluster when the machines are in a working swarm. A runner joins by itself once its engine is in none.
func (n *renewal) rejoin(ctx context.Context, c *lifecycle.Cluster) (*lifecycle.Cluster, error) {
	if c.Manager() == nil {
		if err := n.makeNewSwarm(ctx, n.outside); err != nil {
			return nil, err
		}
	} else {
		maps.DeleteFunc(n.outside, func(name string, _ *setup.Host) bool { return !slices.Contains(n.expired, name) })
		for name, h := range n.outside {
			n.Progress(name, "leaving the swarm, to join it again")
			if _, err := h.Run(ctx, "abandon-swarm.sh"); err != nil {
				return nil, fmt.Errorf("%s: leave the swarm: %w", name, err)
			}
		}
	}
	if _, err := n.awaitManager(ctx); err != nil {
		return nil, err
	}
	if _, err := n.host.Run(ctx, "finish-new-swarm.sh", newSwarmFile, setup.NewSwarmSetting); err != nil {
		return nil, fmt.Errorf("%s: restart the runner: %w", n.request.Remaining, err)
	}
	_, err := n.awaitCluster(ctx, healthLimit, func(c *lifecycle.Cluster) string {
		for _, name := range slices.Sorted(maps.Keys(n.outside)) {
			if !isInSwarm(c.Runner(name)) {
				return name + ` has not joined the swarm: see "waypoint job list -all"`
			}
		}
		return ""
	})
	if err != nil {
		return nil, err
	}
	return n.readAll(ctx)
}
