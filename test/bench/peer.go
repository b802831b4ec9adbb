package main

import (
	"context"
	"path/filepath"

	"waypoint/test/harness"
)

// peer is a system to compare with, which somebody must stop.
type peer interface {
	system
	stop()
}

// startPeer starts three nodes of what the caller wants to compare with, below dir.
func (o options) startPeer(ctx context.Context, dir string) (peer, error) {
	if o.against == "" {
		return startEtcd(ctx, dir, filepath.Join("bin", "tools", "etcdload"), nil)
	}
	c, err := startCluster(ctx, o.against, dir, "other")
	if err != nil {
		return nil, err
	}
	b := otherBuild{own{c}}
	if _, err := c.Run(ctx, "project", "apply", benchProject); err != nil {
		b.stop()
		return nil, err
	}
	return b, nil
}

// beside returns the bar of a ratio. It is for the usual peer: the comparison with another
// build has none.
func (o options) beside(b bar) bar {
	if o.against != "" && (b.kind == ratioAtLeast || b.kind == ratioAtMost) {
		return bar{}
	}
	return b
}

// inTurns repeats a measurement that starts its own nodes, and joins the samples. If there is
// another build, it is measured after each turn and takes the place of the peer.
func (o options) inTurns(turns int, measure measurement) measurement {
	return func(ctx context.Context, shared *harness.Cluster) (rows []row, err error) {
		for range turns {
			ours, err := measure(ctx, shared)
			if err == nil && o.against != "" {
				err = o.compare(ctx, shared.Dir, measure, ours)
			}
			if err != nil {
				return rows, err
			}
			for i, before := range rows {
				ours[i].samples = append(before.samples, ours[i].samples...)
				ours[i].against = append(before.against, ours[i].against...)
			}
			rows = ours
		}
		return rows, nil
	}
}

// compare measures the other build below dir, and makes it the peer of our rows.
func (o options) compare(ctx context.Context, dir string, measure measurement, ours []row) error {
	bin, err := filepath.Abs(o.against)
	if err != nil {
		return err
	}
	theirs, err := measure(ctx, harness.New(bin, dir))
	for i, r := range theirs {
		ours[i].peer, ours[i].against, ours[i].bar = otherBuild{}.name(), r.samples, o.beside(r.bar)
	}
	return err
}

// otherBuild is a cluster of another build of the product.
type otherBuild struct{ own }

func (otherBuild) name() string { return "other build" }

func (b otherBuild) stop() {
	_ = harness.Stop(b.Cluster) // nodes that do not end by themselves are killed
}
