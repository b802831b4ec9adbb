package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/test/harness"
)

const (
	sleepName = "sleep"
	wakings   = 10
)

// idleScript lets the example sleep, with one instance.
const idleScript = `sed -i -e '/^app "web"/a idle = "2s"' -e 's/replicas = 3/replicas = 1/' waypoint.hcl`

// scaleScript takes the number of tasks of the swarm's only service.
const scaleScript = `docker service scale --detach "$(docker service ls --quiet)=%d"`

// measureSleep measures how long the request takes that wakes examples/docker in a swarm. The peer is the swarm, which
// starts the same service from zero tasks.
func measureSleep(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	return withSwarm(ctx, shared, func(c *harness.Cluster) ([]row, error) {
		if err := os.CopyFS(c.WorkDir, os.DirFS("examples/docker")); err != nil {
			return nil, err
		}
		if _, err := script(ctx, c.WorkDir, idleScript); err != nil {
			return nil, err
		}
		if _, err := c.Run(ctx, "up"); err != nil {
			return nil, err
		}
		r := row{name: "sleep: first answer of a sleeping app", unit: "ms", peer: "a new task"}
		for n := range wakings {
			node := c.Nodes[n%len(c.Nodes)]
			woken, err := timeWaking(ctx, c, node)
			if err != nil {
				return nil, err
			}
			started, err := timeNewTask(ctx, c, node)
			if err != nil {
				return nil, err
			}
			r.samples = append(r.samples, float64(woken.Milliseconds()))
			r.against = append(r.against, float64(started.Milliseconds()))
		}
		return []row{r}, nil
	})
}

func timeWaking(ctx context.Context, c *harness.Cluster, node *harness.Node) (time.Duration, error) {
	if err := awaitStopped(ctx, c, 1); err != nil {
		return 0, err
	}
	began := time.Now()
	_, err := node.Get(ctx, webHost)
	return time.Since(began), err
}

func timeNewTask(ctx context.Context, c *harness.Cluster, node *harness.Node) (time.Duration, error) {
	if _, err := script(ctx, c.Dir, fmt.Sprintf(scaleScript, 0)); err != nil {
		return 0, err
	}
	if err := awaitStopped(ctx, c, 0); err != nil {
		return 0, err
	}
	// The swarm gets time to remove the old task.
	if err := harness.Pause(ctx, 3*time.Second); err != nil {
		return 0, err
	}
	if _, err := script(ctx, c.Dir, fmt.Sprintf(scaleScript, 1)); err != nil {
		return 0, err
	}
	began := time.Now()
	_, err := node.Get(ctx, webHost)
	return time.Since(began), err
}

// awaitStopped waits until there are so many instances, and none of them runs its command.
func awaitStopped(ctx context.Context, c *harness.Cluster, want int) error {
	return harness.Until(ctx, time.Minute, func() error {
		instances, err := c.Instances(ctx)
		for _, i := range instances {
			if i.GetPhase() != deploymentpb.Phase_PHASE_ASLEEP || i.GetChildPid() != 0 {
				return fmt.Errorf("instance %s is %s", i.GetId(), i.GetPhase().Text())
			}
		}
		if err == nil && len(instances) != want {
			return fmt.Errorf("there are %d instances, want %d", len(instances), want)
		}
		return err
	})
}
