package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"waypoint/api/configpb"
	"waypoint/test/harness"
)

const fanoutRounds = 7

// measureFanout measures the time from the answer to "config set" until the
// last of many instances on three nodes has the new configuration. The instances
// take it up at their next start, so that no restarts come between.
func measureFanout(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := mayOpen(attachInstances + 1000); err != nil {
		return nil, err
	}
	return fresh(ctx, shared, "fanout", func(c *harness.Cluster) ([]row, error) {
		d, err := harness.Deploy(ctx, c, "fanout")
		if err != nil {
			return nil, err
		}
		conn, err := c.Dial(0)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		config, scope := configpb.NewConfigClient(conn.Conn()), &configpb.Scope{Project: d.App.GetProject(), App: d.App.GetApp()}
		if _, err := config.SetPolicy(ctx, &configpb.SetPolicyRequest{
			Project: scope.GetProject(), App: scope.GetApp(), Policy: &configpb.Policy{Reload: configpb.Reload_RELOAD_NEXT_START},
		}); err != nil {
			return nil, err
		}
		ctx, disconnect := context.WithCancel(ctx)
		defer disconnect()
		crowd, err := startCrowd(ctx, c, d, attachInstances)
		if err != nil {
			return nil, err
		}
		r := row{name: fmt.Sprintf("fanout: config set answered until the last of %d instances has it", attachInstances), unit: "s", bar: bar{atMost, 1}}
		for n := range fanoutRounds {
			change := &configpb.Change{Scope: scope, Name: roundVariable, Value: strconv.Itoa(n)}
			if _, err := config.Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{change}}); err != nil {
				return nil, err
			}
			answered := time.Now()
			last, err := crowd.wait(ctx, change.GetValue())
			if err != nil {
				return nil, err
			}
			r.samples = append(r.samples, max(0, last.Sub(answered).Seconds())) // all may have it before the answer
		}
		return []row{r}, nil
	})
}
