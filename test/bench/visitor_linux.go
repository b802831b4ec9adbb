package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"waypoint/test/harness"
	"waypoint/test/internet"
)

const (
	visitPace = 500 * time.Millisecond
	// stalled is how long a visit takes that has tried a machine that is off. Others may have asked it for the name.
	stalled = 3 * time.Second
	// After a power loss, visits begin for visitsFor, and those that still wait are ended after visitsEnd.
	visitsFor = 30 * time.Second
	visitsEnd = 45 * time.Second
	// visitorBar is in seconds.
	visitorBar = 15
)

// The app by its name in the zone, and by one with the addresses of all servers.
const (
	zoneURL  = "http://web." + internet.Domain + ":9704/"
	fixedURL = "http://fixed." + internet.Parent + ":9704/"
)

// visit is one request on a new connection.
type visit struct {
	began time.Time
	took  time.Duration
	err   error
}

// visits are those of one client at one URL.
type visits struct {
	mu   sync.Mutex
	list []visit
}

func (v *visits) record(do func() error) {
	began := time.Now()
	err := do()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.list = append(v.list, visit{began, time.Since(began), err})
}

// result returns the longest wait, and how long after a time the last visit began that stalled or failed, in seconds.
func (v *visits) result(since time.Time) (longest, last float64, bad int) {
	for _, one := range v.list {
		longest = max(longest, one.took.Seconds())
		if one.err != nil || one.took >= stalled {
			last, bad = max(last, one.began.Sub(since).Seconds()), bad+1
		}
	}
	return longest, last, bad
}

// visitorRun is the Internet of this benchmark.
type visitorRun struct {
	*internet.Internet
	self string // this program
}

// impatientCurl gives each address a part of that time.
const impatientCurl = "curl --connect-timeout 10"

func visitorClients() []string { return []string{"Chromium", "Go", impatientCurl, "curl"} }

// measureVisitor switches a machine off while clients open new connections, each time another one and the
// last time the leader's. Then it drains one first.
func measureVisitor(ctx context.Context, shared *harness.Cluster) (rows []row, err error) {
	dir, err := os.MkdirTemp(shared.Dir, "visitor")
	if err != nil {
		return nil, err
	}
	r := &visitorRun{}
	if r.Internet, err = internet.Start(ctx, shared.Bin, dir); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if r.self, err = os.Executable(); err != nil {
		return nil, err
	}
	if err := harness.DeployWeb(ctx, r.Cluster, 3, r.self, visitorCommand); err != nil {
		return nil, err
	}
	defer func() { _, _ = r.Cluster.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve") }() // the nodes end next
	if err := r.publish(ctx); err != nil {
		return nil, err
	}
	for _, client := range visitorClients() {
		last := row{name: "visitor: last new connection that stalls after a power loss, " + client, unit: "s", peer: "fixed addresses", bar: bar{neverAbove, visitorBar}}
		longest := row{name: "visitor: longest wait of one, " + client, unit: "s", peer: last.peer, bar: last.bar}
		if client == "curl" { // it waits minutes for the first address, whatever DNS says meanwhile
			longest.bar = bar{}
		}
		rows = append(rows, last, longest)
	}
	for server := range rounds {
		if err := r.powerLoss(ctx, server, rows); err != nil {
			return nil, err
		}
	}
	drained, err := r.drain(ctx)
	return append(rows, drained...), err
}

// publish puts both names into DNS.
func (r *visitorRun) publish(ctx context.Context) error {
	records := r.Delegation()
	for _, server := range r.Servers {
		records += "fixed A " + server.Addr() + "\n"
	}
	if _, err := r.Cluster.Run(ctx, "hostname", "add", "fixed."+internet.Parent); err != nil {
		return err
	}
	return r.Publish(ctx, records, nil)
}

// powerLoss adds a round to the rows, two for each client.
func (r *visitorRun) powerLoss(ctx context.Context, server int, rows []row) error {
	if _, err := r.Cluster.Run(ctx, "operator", "raft", "transfer-leader", r.Cluster.Nodes[rounds-1].Name); err != nil {
		return err
	}
	var lost time.Time
	var on func(context.Context) error
	found, err := r.during(ctx, server, []string{zoneURL, fixedURL}, func() error {
		lost, on = time.Now(), r.SwitchOff(server)
		return harness.Pause(ctx, visitsFor)
	})
	if on != nil {
		err = errors.Join(err, on(ctx))
	}
	if err != nil {
		return err
	}
	for i, client := range visitorClients() {
		longest, last, _ := found[client+zoneURL].result(lost)
		rows[2*i].samples, rows[2*i+1].samples = append(rows[2*i].samples, last), append(rows[2*i+1].samples, longest)
		longest, last, _ = found[client+fixedURL].result(lost)
		rows[2*i].against, rows[2*i+1].against = append(rows[2*i].against, last), append(rows[2*i+1].against, longest)
	}
	return nil
}

// drain drains a server, stops it, and switches its machine off.
func (r *visitorRun) drain(ctx context.Context) ([]row, error) {
	node, took := r.Cluster.Nodes[0], row{name: "visitor: duration of a drain", unit: "s"}
	var on func(context.Context) error
	found, err := r.during(ctx, 0, []string{zoneURL}, func() error {
		began := time.Now()
		if _, err := r.Cluster.Run(ctx, "operator", "upgrade", "drain", node.Name); err != nil {
			return err
		}
		took.samples = []float64{time.Since(began).Seconds()}
		if err := node.Terminate(ctx); err != nil {
			return err
		}
		on = r.SwitchOff(0)
		return harness.Pause(ctx, visitorBar*time.Second)
	})
	if on != nil {
		err = errors.Join(err, on(ctx))
	}
	if err != nil {
		return nil, err
	}
	rows := []row{took}
	for _, client := range visitorClients() {
		longest, _, bad := found[client+zoneURL].result(time.Now())
		rows = append(rows,
			row{name: "visitor: stalled or failed when a drained machine goes off, " + client, unit: "requests", samples: []float64{float64(bad)}},
			row{name: "visitor: longest wait meanwhile, " + client, unit: "s", samples: []float64{longest}})
	}
	return rows, nil
}

// during returns the visits that begin while do runs, by client and URL. Programs start one at a steady pace. The
// browser starts one after the other, and has picked the address of the server, which is the worst case.
func (r *visitorRun) during(ctx context.Context, server int, urls []string, do func() error) (map[string]*visits, error) {
	var running sync.WaitGroup
	defer running.Wait()
	waiting, end := context.WithCancel(ctx)
	defer end()
	beginning, stop := context.WithCancel(waiting)
	defer stop()
	found := map[string]*visits{}
	for _, url := range urls {
		b, err := r.openBrowser(waiting, url, server)
		if err != nil {
			return nil, err
		}
		v := &visits{}
		found["Chromium"+url] = v
		running.Go(func() { b.follow(beginning, v) })
	}
	for _, url := range urls {
		for client, command := range map[string][]string{
			"Go": {r.self, visitorCommand, url}, "curl": {"curl", "-sSf", url}, impatientCurl: append(strings.Fields(impatientCurl), "-sSf", url),
		} {
			v := &visits{}
			found[client+url] = v
			running.Go(func() {
				for harness.Pause(beginning, visitPace) == nil {
					running.Go(func() {
						v.record(func() error { _, err := r.Run(waiting, command[0], command[1:]...); return err })
					})
				}
			})
		}
	}
	err := r.awaitTTL(ctx, server)
	if err == nil {
		err = do()
	}
	stop()
	defer time.AfterFunc(visitsEnd-visitsFor, end).Stop()
	running.Wait()
	for name, v := range found {
		if !slices.ContainsFunc(v.list, func(one visit) bool { return one.err == nil }) {
			err = errors.Join(err, fmt.Errorf("no visit has succeeded: %s: %v", name, v.list[:min(1, len(v.list))]))
		}
	}
	return found, err
}

// awaitTTL returns when the resolver keeps its answer for so many more whole seconds. At worst it asks again just before the zone changes.
func (r *visitorRun) awaitTTL(ctx context.Context, seconds int) error {
	return harness.Until(ctx, time.Minute, func() error {
		out, err := r.Run(ctx, "dig", "+noall", "+answer", "web."+internet.Domain)
		if fields := strings.Fields(out); err == nil && (len(fields) < 2 || fields[1] != strconv.Itoa(seconds)) {
			return fmt.Errorf("the resolver answers %q", out)
		}
		return err
	})
}
