package main

import (
	"context"
	"errors"
	"time"

	"waypoint/test/harness"
)

// idleRound is how long the CPU time of idle nodes is counted.
const idleRound = 10 * time.Second

// measureIdle measures three nodes that hold a project and do nothing, at the same time as
// those of the peer.
func (o options) measureIdle(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	return fresh(ctx, shared, "idle", func(c *harness.Cluster) ([]row, error) {
		if _, err := harness.Deploy(ctx, c, "idle"); err != nil {
			return nil, err
		}
		peer, err := o.startPeer(ctx, c.Dir)
		if err != nil {
			return nil, err
		}
		defer peer.stop()
		var ours, theirs idleUsage
		for range 1 + rounds {
			if err := errors.Join(harness.Pause(ctx, idleRound), ours.sample(ctx, own{c}), theirs.sample(ctx, peer)); err != nil {
				return nil, err
			}
		}
		return []row{
			{name: "idle: CPU of three nodes", unit: "% of a core", samples: ours.percent, peer: peer.name(), against: theirs.percent, bar: o.beside(bar{ratioAtMost, 1.5})},
			{name: "idle: resident memory of a node", unit: "MiB", samples: ours.resident, peer: peer.name(), against: theirs.resident, bar: bar{atMost, 48}},
		}, nil
	})
}

// idleUsage is what the nodes of one system use.
type idleUsage struct {
	pids     []int
	cpu      time.Duration // of all nodes until the last sample
	percent  []float64     // of a core, in each round
	resident []float64     // MiB of each node at the last sample
}

// sample ends a round. The first one, in which the nodes settle, does not count.
func (u *idleUsage) sample(ctx context.Context, s system) (err error) {
	first := u.pids == nil
	if first {
		if u.pids, err = processes(ctx, s); err != nil {
			return err
		}
	}
	before := u.cpu
	u.cpu, u.resident = 0, nil
	for _, pid := range u.pids {
		used, err := harness.UsageOf(pid)
		if err != nil {
			return err
		}
		u.cpu += used.CPU
		u.resident = append(u.resident, float64(used.Resident)/mib)
	}
	if !first {
		u.percent = append(u.percent, 100*(u.cpu-before).Seconds()/idleRound.Seconds())
	}
	return nil
}
