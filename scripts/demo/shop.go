package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"waypoint/test/harness"
)

// shopHost is the host name of the shop's URL.
const shopHost = "web.localhost"

// customers request the page of the shop, one request after the other, while the demo
// changes what runs.
type customers struct {
	server   atomic.Pointer[harness.Node] // the server that the customers use
	requests *harness.Writer
}

func (c *customers) request(ctx context.Context, _ int) error {
	_, err := c.server.Load().Get(ctx, shopHost)
	return err
}

// check prints how many requests there were, and returns an error if one has failed.
func (c *customers) check(ctx context.Context, out *screen) error {
	if err := c.requests.Await(ctx, 20, 30*time.Second); err != nil {
		return fmt.Errorf("requests for the shop stopped: %w", err)
	}
	gap, failed, last := c.requests.Result()
	if failed > 0 {
		return fmt.Errorf("%d of %d requests for the shop failed: %w", failed, failed+c.requests.Count(), last)
	}
	out.passed("%d requests for the shop so far, 0 failed; the longest pause between two responses was %.2f s", c.requests.Count(), gap.Seconds())
	return nil
}

// openShop deploys a web app and requests its URL through each node.
func (d *demo) openShop(ctx context.Context) error {
	if err := d.enterExample("shop"); err != nil {
		return err
	}
	if _, err := d.show(ctx, "up"); err != nil {
		return err
	}
	for _, n := range d.cluster.Nodes {
		_, port, err := net.SplitHostPort(n.URL)
		if err != nil {
			return err
		}
		d.out.command("curl", "http://"+net.JoinHostPort(shopHost, port)+"/")
		page, err := n.Get(ctx, shopHost)
		if err != nil {
			return err
		}
		d.out.quote(page)
	}
	d.out.passed("every node serves the URL")
	d.customers.server.Store(d.cluster.Nodes[0])
	d.customers.requests = harness.StartWriter(ctx, d.customers.request)
	return nil
}

// changeShop deploys a version that cannot start, a good one, and goes back.
func (d *demo) changeShop(ctx context.Context) error {
	_, err := d.show(ctx, "up", "-app=web", "-var=broken=true")
	var failed *harness.CommandError
	if !errors.As(err, &failed) || failed.Code != 1 {
		return fmt.Errorf("a version that cannot start: want exit code 1, got %w", err)
	}
	d.out.quote(failed.Stderr)
	d.out.say("That version cannot start, so the old one keeps serving. The next one is good:")
	for _, args := range [][]string{{"up", "-app=web"}, {"rollback", "-app=web"}} {
		if _, err := d.show(ctx, args...); err != nil {
			return err
		}
	}
	return d.customers.check(ctx, d.out)
}

// enterExample copies an example into the cluster's folder, where the next commands run.
func (d *demo) enterExample(name string) error {
	dir := filepath.Join(d.cluster.Dir, name)
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(d.root, "examples", name))); err != nil {
		return err
	}
	d.cluster.WorkDir = dir
	d.projects = append(d.projects, dir)
	d.out.command("cd", "examples/"+name)
	return nil
}
