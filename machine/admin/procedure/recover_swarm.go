package procedure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// recoverSwarm returns when a runner on one of the remaining machines manages a swarm.
func (r *recovery) recoverSwarm(ctx context.Context, c *lifecycle.Cluster, lost []string) error {
	remaining := r.request.Remaining
	hosts := map[string]*setup.Host{remaining: r.host}
	maps.Copy(hosts, r.workers)
	hasManager := false
	for _, name := range slices.Concat([]string{remaining}, r.request.Reachable) {
		m := c.Machine(name).GetMachine()
		r.Progress(name, "recovering the swarm")
		role, err := hosts[name].Run(ctx, "recover-swarm.sh", cmp.Or(m.GetMeshAddr(), m.GetAddr()))
		hasManager = role != "worker"
		if err == nil && hasManager {
			_, err = hosts[name].Run(ctx, "restart-runner.sh")
		}
		if err != nil {
			return fmt.Errorf("%s: recover the swarm: %w", name, err)
		}
		if hasManager {
			break
		}
	}
	if !hasManager {
		if err := r.makeNewSwarm(ctx, hosts); err != nil {
			return err
		}
	}
	if _, err := r.awaitManager(ctx, lost...); err != nil {
		return err
	}
	if _, err := r.host.Run(ctx, "finish-new-swarm.sh", newSwarmFile, setup.NewSwarmSetting); err != nil {
		return fmt.Errorf("%s: restart the runner: %w", remaining, err)
	}
	return nil
}

// makeNewSwarm gives up the old swarm, all of whose managers are lost.
func (r *recovery) makeNewSwarm(ctx context.Context, hosts map[string]*setup.Host) error {
	remaining := r.request.Remaining
	r.Progress(remaining, "no manager is left: making a new swarm")
	for name, h := range hosts {
		if _, err := h.Run(ctx, "abandon-swarm.sh"); err != nil {
			return fmt.Errorf("%s: leave the old swarm: %w", name, err)
		}
	}
	if _, err := r.host.Run(ctx, "begin-new-swarm.sh", newSwarmFile, setup.NewSwarmSetting); err != nil {
		return fmt.Errorf("%s: let the runner make a swarm: %w", remaining, err)
	}
	return nil
}
