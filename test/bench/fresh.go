package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"waypoint/test/harness"
)

// fresh measures on three new nodes, started with further flags, and stops them.
// The shared ones are idle meanwhile.
func fresh(ctx context.Context, shared *harness.Cluster, name string, measure func(*harness.Cluster) ([]row, error), flags ...string) (rows []row, err error) {
	c, err := startCluster(ctx, shared.Bin, shared.Dir, name, flags...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, harness.Stop(c)) }()
	return measure(c)
}

// startCluster starts three nodes of the binaries in bin, in a new folder below dir.
func startCluster(ctx context.Context, bin, dir, name string, flags ...string) (*harness.Cluster, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	if dir, err = os.MkdirTemp(dir, name); err != nil {
		return nil, err
	}
	c := harness.New(bin, dir)
	c.AnyPort, c.NodeArgs = true, func(int) []string { return flags }
	if err := c.Start(ctx, 3); err != nil {
		return nil, errors.Join(err, harness.Stop(c))
	}
	return c, nil
}
