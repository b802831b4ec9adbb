package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/client"
	"waypoint/test/harness"
)

const (
	attachInstances = 10_000
	settleAttached  = 20 * time.Second // before memory is read
	registerLimit   = time.Minute
)

// measureAttach measures, once, what instances cost three new nodes: the CPU time until all are
// registered, and the memory that each takes when they only ping.
func measureAttach(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := mayOpen(attachInstances + 1000); err != nil {
		return nil, err
	}
	return fresh(ctx, shared, "attach", func(c *harness.Cluster) ([]row, error) {
		handshake, err := handshakeCost(ctx, c)
		if err != nil {
			return nil, err
		}
		got, err := attachRound(ctx, c, attachInstances)
		if err != nil {
			return nil, err
		}
		return []row{
			{name: fmt.Sprintf("attach: CPU of three nodes for each of %d instances", attachInstances), unit: "ms", samples: []float64{milliseconds(got.cpu) / attachInstances},
				peer: "TLS handshake", against: []float64{milliseconds(handshake)}, bar: bar{ratioAtMost, 3}},
			{name: "attach: memory of three nodes per idle instance", unit: "KiB", samples: []float64{float64(got.memory) / 1024 / attachInstances}, bar: bar{atMost, 80}},
		}, nil
	})
}

// attached holds the figures of one round.
type attached struct {
	cpu    time.Duration // of the nodes, until all instances are registered
	memory int64         // bytes by which the nodes have grown when all has settled
}

func attachRound(ctx context.Context, c *harness.Cluster, instances int) (got attached, err error) {
	d, err := harness.Deploy(ctx, c, "crowd")
	if err != nil {
		return got, err
	}
	if err := harness.Pause(ctx, settleAttached/4); err != nil {
		return got, err
	}
	before, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if _, err := startCrowd(ctx, c, d, instances); err != nil {
		return got, err
	}
	busy, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	if err := harness.Pause(ctx, settleAttached); err != nil {
		return got, err
	}
	after, err := nodeUsages(c)
	if err != nil {
		return got, err
	}
	for i := range after {
		got.cpu += busy[i].CPU - before[i].CPU
		got.memory += after[i].Resident - before[i].Resident
	}
	return got, nil
}

// nodeUsages reads what every node uses.
func nodeUsages(c *harness.Cluster) ([]harness.Usage, error) {
	var all []harness.Usage
	for _, n := range c.Nodes {
		u, err := harness.UsageOf(n.Pid())
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	return all, nil
}

// registered waits until the replicated state holds so many attached instances.
func registered(ctx context.Context, c *harness.Cluster, d *harness.Deployment, want int) error {
	conn, err := c.Dial(0)
	if err != nil {
		return err
	}
	defer conn.Close()
	return harness.Until(ctx, registerLimit, func() error {
		found, err := countAttached(ctx, conn, d)
		if err == nil && found != want {
			err = fmt.Errorf("%d of %d instances are registered", found, want)
		}
		return err
	})
}

func countAttached(ctx context.Context, conn *client.Client, d *harness.Deployment) (found int, err error) {
	reply, err := deploymentpb.NewDeploymentServiceClient(conn.Conn()).ListInstances(ctx, &deploymentpb.ListInstancesRequest{App: d.App})
	for _, i := range reply.GetInstances() {
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			found++
		}
	}
	return found, err
}

// mayOpen fails early where a process may open fewer files than it takes.
func mayOpen(files uint64) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	if limit.Max < files {
		return fmt.Errorf("a process may open %d files and needs %d: raise it with \"ulimit -Hn %d\"", limit.Max, files, files)
	}
	return nil // Go raises the soft limit by itself
}
