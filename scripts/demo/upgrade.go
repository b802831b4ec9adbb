package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"waypoint/test/harness"
)

// nextRelease does not exist: it is this source with another number and newer protocols.
func nextRelease() harness.Release { return harness.LaterRelease(1) }

// upgradeSteps returns the steps of "make demo-upgrade".
func (d *demo) upgradeSteps() []step {
	return []step{
		{"Three nodes, one cluster", d.startCluster},
		{"Build, deploy and release an application", d.deployApp},
		{"Live logs of both instances", d.showLogs},
		{"Can the servers be upgraded?", d.checkUpgrade},
		{"Upgrade one server after the other during writes, logs and exec", d.upgradeServers},
		{"All servers run the new release", d.afterUpgrade},
	}
}

// newBin is the folder of the next release.
func (d *demo) newBin() string { return filepath.Join(d.cluster.Dir, nextRelease().Number) }

func (d *demo) checkUpgrade(ctx context.Context) error {
	d.out.say("Building release %s: this source with another number and newer protocols ...", nextRelease().Number)
	if err := harness.BuildRelease(d.newBin(), "waypoint", nextRelease()); err != nil {
		return err
	}
	_, err := d.show(ctx, "operator", "upgrade", "check", "-target="+filepath.Join(d.newBin(), "waypoint"))
	return err
}

// upgradeServers upgrades the leader last, as "operator upgrade plan" says.
func (d *demo) upgradeServers(ctx context.Context) error {
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	shell, err := d.underLoad(ctx, func() error {
		for _, n := range d.cluster.Nodes {
			if n != leader {
				if err := d.upgradeServer(ctx, n); err != nil {
					return err
				}
			}
		}
		return d.upgradeServer(ctx, leader)
	})
	if err != nil {
		return err
	}
	defer shell.Stop()
	if err := shell.Echo("after"); err != nil {
		return fmt.Errorf("the open exec session: %w", err)
	}
	d.out.passed("the open exec session continued")
	return nil
}

func (d *demo) upgradeServer(ctx context.Context, n *harness.Node) error {
	if _, err := d.show(ctx, "operator", "upgrade", "drain", n.Name); err != nil {
		return err
	}
	d.out.command(filepath.Join(nextRelease().Number, "waypoint"), "server", "run", "-data-dir="+n.Name)
	n.Bin = d.newBin()
	return n.Restart(ctx)
}

func (d *demo) afterUpgrade(ctx context.Context) error {
	if err := harness.Until(ctx, 20*time.Second, func() error { return d.sameInstances(ctx) }); err != nil {
		return err
	}
	d.out.passed("both instances are attached; the application was not restarted")
	if _, err := d.show(ctx, "operator", "members"); err != nil {
		return err
	}
	d.out.say("The old command line and the old entrypoints work with the new servers:")
	if _, err := d.show(ctx, "status"); err != nil {
		return err
	}
	d.out.say("The servers could go back for a day, unless the upgrade is finalized earlier:")
	_, err := d.show(ctx, "operator", "upgrade", "finalize", "-auto-approve")
	return err
}
