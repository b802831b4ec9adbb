package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"waypoint/api/databasepb"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
)

var (
	// pageSummary matches the heading of the guestbook's page, and the number of its entries.
	pageSummary = regexp.MustCompile(`<h1>.*</h1>\n<p>.*</p>`)
	// buildNoise matches the lines of BuildKit, with or without the name of an app.
	buildNoise = regexp.MustCompile(`^(\S+\s+\|\s*)?(#|$)`)
)

func (d *demo) deployGuestbook(ctx context.Context) error {
	if err := d.machines.User.Load(ctx, dockerd.Patroni()); err != nil {
		return err
	}
	if err := d.enterExample("guestbook"); err != nil {
		return err
	}
	if err := harness.BuildGuestbookByHook(d.cluster.WorkDir); err != nil {
		return err
	}
	if err := d.showUp(ctx); err != nil {
		return err
	}
	if err := harness.Until(ctx, 30*time.Second, func() error { return d.spread(ctx, 3) }); err != nil {
		return err
	}
	_, err := d.show(ctx, "database", "status")
	return err
}

// showUp runs "waypoint up" and prints it with its output, except that of BuildKit.
func (d *demo) showUp(ctx context.Context, flags ...string) error {
	args := append([]string{"up", "-var=postgres=" + dockerd.PostgresMajor()}, flags...)
	d.out.command(append([]string{"waypoint"}, args...)...)
	text, err := d.cluster.Run(ctx, args...)
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !buildNoise.MatchString(line) {
			d.out.quote(line)
		}
	}
	return err
}

func (d *demo) signGuestbook(ctx context.Context) error {
	d.out.say("A guest signs it 20 times a second, and remembers which entries were confirmed.")
	d.guest = harness.StartGuest(ctx, shopHost, d.cluster.Nodes...)
	for _, n := range d.cluster.Nodes {
		if err := d.guest.Await(ctx, 20, time.Minute); err != nil {
			return err
		}
		if _, err := d.showPage(ctx, n); err != nil {
			return err
		}
	}
	d.out.passed("every machine serves the URL")
	return nil
}

// showPage prints and returns the top of the guestbook's page.
func (d *demo) showPage(ctx context.Context, n *harness.Node) (top string, err error) {
	d.out.command("curl", "-H", "Host: "+shopHost, "http://"+n.URL+"/")
	err = harness.Until(ctx, 30*time.Second, func() error {
		page, err := n.Get(ctx, shopHost)
		top = strings.ReplaceAll(pageSummary.FindString(page), "\n", " ")
		return err
	})
	d.out.quote(top)
	return top, err
}

// killPrimary switches off the machine of the database's primary.
func (d *demo) killPrimary(ctx context.Context) error {
	var list databasepb.ListDatabasesResponse
	if err := d.cluster.Query(ctx, &list, "database", "status", "db"); err != nil {
		return err
	}
	host := list.GetDatabases()[0].With(databasepb.Role_ROLE_PRIMARY).GetMember().GetHost()
	at := slices.IndexFunc(d.cluster.Nodes, func(n *harness.Node) bool { return n.Name == host })
	if at < 0 {
		return errors.New("the database has no primary")
	}
	d.guest.Mark()
	if err := d.machines.Kill(d.cluster.Nodes[at]); err != nil {
		return err
	}
	d.out.say("%s is off, with the primary, a server and a container of the app. Its lock has to expire ...", host)
	if err := d.guest.Await(ctx, 40, 2*time.Minute); err != nil {
		return err
	}
	pause, _, _ := d.guest.Result()
	d.out.passed("entries are confirmed again, after a pause of %.1f s", pause.Seconds())
	if err := harness.Until(ctx, 90*time.Second, func() error { return d.spread(ctx, 2) }); err != nil {
		return err
	}
	if _, err := d.show(ctx, "database", "status"); err != nil {
		return err
	}
	if err := d.checkEntries(ctx); err != nil {
		return err
	}
	_, err := d.showPage(ctx, runningNode(d.cluster))
	return err
}

// runningNode returns a node that runs.
func runningNode(c *harness.Cluster) *harness.Node {
	return c.Nodes[slices.IndexFunc(c.Nodes, (*harness.Node).Running)]
}

func (d *demo) checkEntries(ctx context.Context) error {
	confirmed := len(d.guest.Confirmed())
	var missing []harness.Entry
	err := harness.Until(ctx, 30*time.Second, func() (err error) {
		missing, err = d.guest.Missing(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d confirmed entries are missing, the first is %s", len(missing), missing[0].Name)
	}
	d.out.passed("%d entries were confirmed, 0 are missing", confirmed)
	return nil
}

func (d *demo) deployWithout(ctx context.Context) error {
	const from, to = "<h1>Guestbook", "<h1>Our guestbook"
	path := filepath.Join(d.cluster.WorkDir, "main.go")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(text, []byte(from), []byte(to), 1), 0o600)
	}
	if err != nil {
		return err
	}
	d.out.command("sed", "-i", "s/"+from+"/"+to+"/", "main.go")
	if err := d.showUp(ctx, "-remote"); err != nil {
		return err
	}
	if err := d.checkEntries(ctx); err != nil {
		return err
	}
	top, err := d.showPage(ctx, runningNode(d.cluster))
	if err == nil && !strings.Contains(top, to) {
		err = errors.New("the previous version still serves")
	}
	return err
}
