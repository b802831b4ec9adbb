package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/internal/amount"
	"waypoint/internal/placement"
	"waypoint/runner/engine"
	"waypoint/runner/job"
)

const (
	// proxyLimit is how long the proxies of databases may take to start on the machine.
	proxyLimit = time.Minute
	// healLimit is how long a job waits for an app that lacks ready instances, before it leaves the app where it is.
	healLimit = 20 * time.Second
)

// spread gives the machine its share of the instances, and returns how many have moved.
func (r *run) spread(ctx context.Context) (int, error) {
	// The machine may have lost its drain without being resumed, and an earlier job may have been interrupted.
	if err := r.activate(ctx); err != nil {
		return 0, err
	}
	nodes, err := r.engine.Managers.Nodes(ctx)
	if !slices.ContainsFunc(nodes, func(n swarm.Node) bool { return n.ID == r.node && takesTasks(n) }) {
		return 0, err
	}
	unserved, proxyErr := r.awaitProxies(ctx)
	apps, err := r.apps(ctx)
	if err != nil {
		return 0, errors.Join(proxyErr, err)
	}
	zones := map[string]string{}
	for _, n := range nodes {
		zones[n.ID] = engine.MachineOf(n).Labels[placement.LabelZone]
	}
	loads := make([]load, len(apps))
	for i, a := range apps {
		movable := a.mayBeDoubled() && a.mayRunHere && !unserved[workspaceOf(a.service)]
		loads[i] = load{tasks: a.listed.staying, movable: movable, zones: zones}
	}
	moves := map[*app]move{}
	for i, m := range planMoves(loads, r.node, strings.EqualFold(r.cluster.Spare(ctx), r.host)) {
		moves[apps[i]] = m
	}
	var moved atomic.Int64
	concerned := func(a *app) bool { return moves[a].count > 0 || a.service.PinnedNode() == r.node }
	err = r.each(ctx, apps, concerned, func(a *app, ctx context.Context) error {
		if moves[a].count == 0 {
			a.awaitRestart(ctx)
			return nil
		}
		if a.deployment.HasRuns {
			a.printf("stays where it is, because a scheduled run is in progress")
			return nil
		}
		count, err := a.moveHere(ctx, moves[a])
		moved.Add(int64(count))
		return err
	})
	return int(moved.Load()), errors.Join(proxyErr, err)
}

func workspaceOf(s *engine.Service) string {
	return s.Spec.Labels[engine.LabelProject] + "/" + s.Spec.Labels[engine.LabelWorkspace]
}

// awaitProxies waits until the proxy of each database runs on the machine. It returns the workspaces in which one does
// not. Their apps would be ready on the machine, but could not reach the database.
func (r *run) awaitProxies(ctx context.Context) (unserved map[string]bool, err error) {
	services, err := r.engine.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	err = job.Await(ctx, proxyLimit, func() (missing string, err error) {
		tasks, err := r.tasks(ctx, client.Filters{}.Add("node", r.node))
		unserved = map[string]bool{}
		for _, s := range services {
			isProxy := s.Spec.Mode.Global != nil && s.Spec.Labels[engine.LabelProject] != ""
			runsHere := func(t swarm.Task) bool { return t.ServiceID == s.ID && isReady(t) }
			if isProxy && !slices.ContainsFunc(tasks, runsHere) {
				unserved[workspaceOf(s)] = true
				missing = fmt.Sprintf(`the proxy of a database on %s (see "docker service ps --no-trunc %s")`,
					r.host, s.Spec.Name)
			}
		}
		return missing, err
	})
	return unserved, err
}

// awaitRestart waits for an app that can only run on the machine. It is no failure of the job if the app is broken.
func (a *app) awaitRestart(ctx context.Context) {
	if err := a.awaitReady(ctx, a.wanted(), a.deployment.StartLimit); err != nil {
		a.printf("%v", err)
	}
}

// moveHere starts instances on the machine, and stops as many elsewhere once the new ones are ready. It returns how
// many have moved.
func (a *app) moveHere(ctx context.Context, m move) (int, error) {
	wanted := a.wanted()
	if wanted == 0 || sum(a.listed.staying, a.listed.nodes) > wanted {
		return 0, nil // Another job has stopped or scaled down the service since the move was planned.
	}
	if err := a.awaitReady(ctx, wanted, healLimit); err != nil {
		return 0, err
	}
	l, err := a.look(ctx)
	if err != nil {
		return 0, err
	}
	a.printf("starting %s on %s", amount.Count(m.count, "instance"), a.host)
	// The swarm puts a new task on the node that has the fewest tasks of the service.
	otherEmpty := slices.DeleteFunc(l.empty(), func(node string) bool { return node == a.node })
	if err := a.service.Restrict(ctx, engine.Restriction{Avoid: otherEmpty}, wanted+m.count); err != nil {
		return 0, err
	}
	if err := a.awaitReady(ctx, wanted+m.count, a.deployment.StartLimit); err != nil {
		return 0, errors.Join(err, a.shrink(ctx, ""))
	}
	return m.count, a.shrink(ctx, m.from)
}

// awaitReady waits until so many instances are ready.
func (a *app) awaitReady(ctx context.Context, count int, limit time.Duration) error {
	return job.Await(ctx, limit, func() (string, error) {
		l, err := a.look(ctx)
		ready := sum(l.ready, l.nodes)
		if ready >= count {
			return "", err
		}
		return a.missingInstances(ready, count) + a.remedy(), err
	})
}
