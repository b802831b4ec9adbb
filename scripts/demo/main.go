// Command demo demonstrates Waypoint with the built binaries: it starts three nodes on
// loopback, deploys an application and kills the leader. It checks the result of each
// step and stops everything that it started.
//
// "make demo" runs it in the root of the repository. "make demo-upgrade" upgrades the servers one after the other
// instead of killing the leader. "make demo-machines" uses the machines of test/hosts, and switches off the one with a
// volume and the primary of a database. Nobody else could reach these machines, so that demo exits after the last step,
// with code 0 if all steps succeeded. The other demos exit there only with DEMO=once. Otherwise they keep the cluster
// running until Ctrl-C. "make picture" uses the same machines for the README's picture of the web UI.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"waypoint/test/harness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	out, which := newScreen(os.Stdout), strings.Join(os.Args[1:], " ")
	var err error
	if which == "machines" || which == "picture" {
		err = runOnMachines(ctx, out, which)
	} else {
		err = run(ctx, out, os.Getenv("DEMO") == "once", which)
	}
	if err != nil {
		out.fail(err)
		os.Exit(1)
	}
}

// demo is the state that the steps share.
type demo struct {
	root    string
	out     *screen
	cluster *harness.Cluster
	logs    *harness.Follower
	starts  map[string]uint32 // child starts per instance, before the leader is killed

	projects  []string // directories of the deployed projects
	customers customers
}

// run runs all steps in a new temporary directory and cleans up.
func run(ctx context.Context, out *screen, once bool, which string) (err error) {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "waypoint-demo-")
	if err != nil {
		return err
	}
	d := &demo{root: root, out: out, cluster: harness.New(filepath.Join(root, "bin"), dir), starts: map[string]uint32{}}
	defer func() { err = errors.Join(err, d.cleanUp()) }()
	steps := d.steps()
	if which == "upgrade" {
		steps = d.upgradeSteps()
	}
	if err := runSteps(ctx, out, steps); err != nil {
		d.showNodeLogs()
		return err
	}
	if once || ctx.Err() != nil {
		return nil
	}
	d.nextSteps()
	return d.showUI(ctx)
}

// runSteps runs steps until one fails. An interrupt is no failure.
func runSteps(ctx context.Context, out *screen, steps []step) error {
	start := time.Now()
	for i, s := range steps {
		out.title(i+1, s.title)
		err := s.run(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("step %d (%s): %w", i+1, s.title, err)
		}
	}
	out.done(time.Since(start))
	return nil
}

type step struct {
	title string
	run   func(context.Context) error
}

// steps returns the steps in order. A step fails if the product does not do what it
// promises.
func (d *demo) steps() []step {
	return []step{
		{"Three nodes, one cluster", d.startCluster},
		{"Deploy a shop and open its URL", d.openShop},
		{"Change its version while customers use it", d.changeShop},
		{"Build, deploy and release another application", d.deployApp},
		{"Its instances and the node that each is attached to", d.showInstances},
		{"Live logs of both instances", d.showLogs},
		{"Change the application's configuration", d.changeConfig},
		{"Run a command inside an instance", d.runExec},
		{"Kill the leader (-9) during requests, writes, logs and exec", d.killLeader},
		{"The two remaining nodes carry on", d.afterKill},
	}
}

// cleanUp stops the log reader, then the application, which needs the cluster, and then
// the nodes.
func (d *demo) cleanUp() error {
	d.out.say("")
	d.out.say("Stopping everything that the demo has started ...")
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	if d.logs != nil {
		d.logs.Stop()
	}
	var errs []error
	if d.customers.requests != nil {
		d.customers.requests.Stop()
	}
	for _, dir := range d.projects {
		d.cluster.WorkDir = dir
		if _, err := d.cluster.Run(ctx, "destroy", "-auto-approve"); err != nil {
			errs = append(errs, fmt.Errorf("destroy %s: %w", filepath.Base(dir), err))
		}
	}
	errs = append(errs, d.cluster.Close(ctx))
	if err := errors.Join(errs...); err != nil {
		d.out.say("Kept the demo's files in %s", d.cluster.Dir)
		return err
	}
	return os.RemoveAll(d.cluster.Dir)
}

// showNodeLogs prints the end of each node's log after a failed step.
func (d *demo) showNodeLogs() {
	for _, n := range d.cluster.Nodes {
		d.out.say("Last log lines of %s:", n.Name)
		d.out.quote(n.LastLog(10))
	}
}
