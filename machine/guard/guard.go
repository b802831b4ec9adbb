// Package guard finds out which interfaces on Docker's bridges belong to confined containers and builds, and gives each
// interface the group by which the firewall knows that. Until then, the firewall takes an interface for confined.
//
// A network of their own would be simpler, but BuildKit accepts none, and a swarm cannot start tasks in a bridge network
// after a power cut (https://github.com/moby/moby/issues/37087).
//
// The package must not know the cluster, nor why a container is confined.
//
// The steps of different builds cannot be told apart, so all that start while a confined job builds are confined. The
// engine itself downloads for ADD and FROM, so link-local addresses are closed to it meanwhile. Before Linux 5.13, or
// without cgroups version 2, they are then closed to all processes of root.
package guard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"waypoint/internal/task"
	"waypoint/machine/docker"
	"waypoint/machine/firewall"
)

const (
	// idleInterval is the time between two rounds while no interface changes. After a failure and during a confined
	// build, it is busyInterval.
	idleInterval = 5 * time.Second
	busyInterval = 250 * time.Millisecond
	roundTimeout = 30 * time.Second
	// reportAfter is how long rounds must fail to be a problem. They fail while the engine starts or a container ends.
	reportAfter = 20 * time.Second
)

// Guard looks after the containers of one engine.
type Guard struct {
	Engine docker.Engine
	// BuildsFile is the path of the file that confined.BuildsFile describes.
	BuildsFile string

	builds     []string // the IDs in BuildsFile
	isPrepared bool     // BuildsFile and the firewall agree with builds
	problem    atomic.Pointer[error]
}

// Problem returns why new containers stay confined, or nil. It may be called while Run runs.
func (g *Guard) Problem() error {
	if err := g.problem.Load(); err != nil {
		return fmt.Errorf("find the confined containers: %w", *err)
	}
	return nil
}

// Run gives new interfaces their groups until ctx ends.
func (g *Guard) Run(ctx context.Context) error {
	changes := make(chan struct{}, 1)
	changed := func() { task.Wake(changes) }
	var watching task.WaitGroup
	defer watching.Wait()
	watching.Go(func() { _ = firewall.WatchLinks(ctx, changed) }) // Without it, the timer finds new interfaces.
	succeededAt := time.Now()
	for {
		err := g.round(ctx)
		if err == nil {
			succeededAt = time.Now()
			g.problem.Store(nil)
		} else if time.Since(succeededAt) > reportAfter {
			g.problem.Store(&err)
		}
		pause := idleInterval
		if err != nil || len(g.builds) > 0 {
			pause = busyInterval
		}
		select {
		case <-changes:
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// round gives groups to the interfaces that are new at its start. It asks the engine afterward, so the answer has the
// confined container of each such interface. The others need not have started yet, and usually get their group first.
func (g *Guard) round(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	ports, err := newPorts()
	isIdle := len(ports) == 0 && len(g.builds) == 0 && g.isPrepared
	if err != nil || isIdle {
		return err
	}
	found, err := findContainers(ctx, g.Engine, len(ports) == 0)
	if err != nil {
		return err
	}
	return errors.Join(assignGroups(ports, found), g.prepareBuilds(ctx, found.builds))
}

// prepareBuilds restricts the engine's own downloads while there are confined builds, and then lets these begin.
func (g *Guard) prepareBuilds(ctx context.Context, builds []string) error {
	if g.isPrepared && slices.Equal(builds, g.builds) {
		return nil
	}
	var err error
	if len(builds) > 0 {
		err = firewall.CloseDownloads(ctx, g.Engine.Cgroup())
	} else {
		err = firewall.OpenDownloads(ctx)
	}
	if err != nil {
		builds = nil
	}
	err = errors.Join(err, os.WriteFile(g.BuildsFile, []byte(strings.Join(builds, "\n")), 0o644))
	g.builds = builds
	g.isPrepared = err == nil
	return err
}
