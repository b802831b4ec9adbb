package main

import (
	"context"
	"errors"
	"os"
	"time"

	"waypoint/test/harness"
)

// fresh measures on three new nodes, started with further flags, and stops them.
// The shared ones are idle meanwhile.
func fresh(ctx context.Context, shared *harness.Cluster, name string, measure func(*harness.Cluster) ([]row, error), flags ...string) (rows []row, err error) {
	dir, err := os.MkdirTemp(shared.Dir, name)
	if err != nil {
		return nil, err
	}
	c := harness.New(shared.Bin, dir)
	c.AnyPort, c.NodeArgs = true, func(int) []string { return flags }
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		err = errors.Join(err, c.Close(closing))
	}()
	if err := c.Start(ctx, 3); err != nil {
		return nil, err
	}
	return measure(c)
}
