package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/test/harness"
)

const (
	// joining is how many simulated instances attach at a time.
	joining   = 128
	joinLimit = time.Minute
	pingEvery = 10 * time.Second
	// roundVariable is the variable whose value the crowd waits for.
	roundVariable = "ROUND"
)

// crowd is simulated instances of one deployment, each with a connection of its own.
type crowd struct {
	callers *callers
	nodes   []*harness.Node

	mu      sync.Mutex
	members []*member
	got     map[string]arrival // by value
	lost    error              // why the first connection ended
}

// arrival says how many instances have a value of the variable, and when the last one got it.
type arrival struct {
	instances int
	last      time.Time
}

// startCrowd attaches instances and waits until all are registered. They stay until ctx ends.
func startCrowd(ctx context.Context, cluster *harness.Cluster, d *harness.Deployment, count int) (*crowd, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // this process is not what is measured
	c := &crowd{callers: newCallers(cluster.CA, d.Token), nodes: cluster.Nodes, got: map[string]arrival{}}
	go c.ping(ctx)
	err := c.join(ctx, count)
	for _, m := range c.members {
		context.AfterFunc(ctx, func() { m.conn.Close() })
	}
	if err != nil {
		return nil, err
	}
	return c, registered(ctx, cluster, d, count)
}

// join adds instances, the i-th on the i-th node.
func (c *crowd) join(ctx context.Context, count int) error {
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	return parallel(joining, count, func(i int) error { return c.add(ctx, c.nodes[i%len(c.nodes)].Addr) })
}

func (c *crowd) add(ctx context.Context, addr string) error {
	m, err := c.callers.join(ctx, addr, c.take)
	if err != nil {
		return fmt.Errorf("instance on %s: %w", addr, err)
	}
	c.mu.Lock()
	c.members = append(c.members, m)
	c.mu.Unlock()
	go func() {
		err := m.receive()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lost = cmp.Or(c.lost, fmt.Errorf("instance on %s: %w", addr, err))
	}()
	return nil
}

// take counts a configuration.
func (c *crowd) take(down *entrypointpb.Down) {
	for _, v := range down.GetConfig().GetVariables() {
		if v.GetName() == roundVariable {
			c.mu.Lock()
			c.got[v.GetValue()] = arrival{c.got[v.GetValue()].instances + 1, time.Now()}
			c.mu.Unlock()
		}
	}
}

// wait waits until the value has come once for each instance, and returns when the last one got it.
func (c *crowd) wait(ctx context.Context, value string) (time.Time, error) {
	var got arrival
	err := harness.Until(ctx, joinLimit, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if got = c.got[value]; got.instances != len(c.members) {
			return errors.Join(fmt.Errorf("%d instances got value %s %d times", len(c.members), value, got.instances), c.lost)
		}
		return c.lost
	})
	return got.last, err
}

// ping makes every instance ping, spread over the time.
func (c *crowd) ping(ctx context.Context) {
	const steps = 100
	tick := time.NewTicker(pingEvery / steps)
	defer tick.Stop()
	for step := 0; ; step++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		c.mu.Lock()
		members := c.members
		c.mu.Unlock()
		for i := step % steps; i < len(members); i += steps {
			_ = members[i].ping() // the receiver reports a lost connection
		}
	}
}
