// Package containers runs the parts of a database in a Docker engine or its swarm: it builds the database's image,
// starts and stops the members and the proxies, and removes their volumes.
//
// The package does not know the cluster, nor PostgreSQL and Redis: package databases decides what runs where, and when.
// Its tests that need a real engine are in runner/plugin/docker, so that all such tests share one engine.
package containers

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
)

const (
	labelDatabase = engine.LabelDatabase // the database's ID, on its containers, services and volumes
	labelMember   = "waypoint.member"    // the member's name, or "proxy", "forwarder" or "address"
)

// Database is what a database has in an engine or its swarm: an image, members, and in a swarm a proxy.
type Database struct {
	App       plugin.App // the database's name takes the place of an app's name
	FirstName string     // the name with which the database was created, if it has been renamed since
	ID        string
	Swarm     bool // the members are services of a swarm
	Output    io.Writer
}

// name returns a name for a part of the database that no other database has had.
func (d *Database) name(part string) string {
	endOfID := strings.ToLower(d.ID[max(0, len(d.ID)-8):])
	return engine.SwarmName(engine.ObjectName(d.App.Project, part, endOfID))
}

// Volume returns the engine's name for a volume of the database. Each machine with a member has its own volume.
func (d *Database) Volume(name string) string { return d.name(d.firstApp().Name + "-" + name) }

// Host returns the name under which the proxies find a member.
func (d *Database) Host(member string) string { return d.name(member) }

func (d *Database) labels() map[string]string {
	labels := engine.WorkspaceLabels(d.App)
	labels[labelDatabase] = d.ID
	return labels
}

// provideNetwork creates the project's network, unless it exists, and returns its name.
func (d *Database) provideNetwork(ctx context.Context, e *engine.Engine) (string, error) {
	name := engine.NetworkName(d.App)
	options := client.NetworkCreateOptions{Driver: "bridge", Labels: engine.WorkspaceLabels(d.App)}
	if d.Swarm {
		name = engine.OverlayName(d.App)
		options.Driver = "overlay"
		options.Attachable = true
	}
	return name, e.ProvideNetwork(ctx, name, options)
}

// Remove stops and removes all parts of the database that the engine reaches. Other machines of a swarm remove
// their volumes themselves: see WatchDatabases.
func (d *Database) Remove(ctx context.Context) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	if err := engine.RemoveAll(ctx, e, d.labels()); err != nil {
		return err
	}
	if err := e.RemoveUnusedVolumes(ctx, labelDatabase, d.ID); err != nil {
		return err
	}
	ownImages := client.Filters{}.Add("reference", image.Repository(d.firstApp())+":"+d.ID+"-*")
	built, err := e.ImageList(ctx, client.ImageListOptions{Filters: ownImages})
	if err != nil {
		return errs.New(errs.Unavailable, "list images: %w", err)
	}
	for _, i := range built.Items {
		for _, name := range i.RepoTags {
			if strings.Contains(name, ":"+d.ID+"-") {
				// The engine refuses if something else uses the image, which may then stay.
				_, _ = e.ImageRemove(ctx, name, client.ImageRemoveOptions{PruneChildren: true})
			}
		}
	}
	return e.RemoveNetworks(ctx, d.App)
}

// Pool is the set of machines on which a runner can start members.
type Pool struct {
	Swarm    string    // the swarm's ID; empty if the engine is in no swarm
	Machines []Machine // the runner's own machine is the first
}

// Machine is a machine with a Docker engine.
type Machine struct {
	ID, Host string
	Ready    bool // the machine takes tasks
}

// FindPool returns the machines on which the engine can start containers. Those with excluded names are not ready.
func FindPool(ctx context.Context, excluded ...string) (*Pool, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	id, err := e.SwarmID(ctx)
	if err != nil {
		return nil, err
	}
	settings, err := e.Settings(ctx)
	if err != nil {
		return nil, err
	}
	if id == "" {
		return &Pool{Machines: []Machine{{ID: settings.ID, Host: settings.Name, Ready: true}}}, nil
	}
	nodes, err := e.Managers.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(nodes, func(a, b swarm.Node) int {
		return strings.Compare(a.Description.Hostname, b.Description.Hostname)
	})
	pool := &Pool{Swarm: id}
	for _, n := range nodes {
		isExcluded := slices.Contains(excluded, strings.ToLower(n.Description.Hostname))
		ready := n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive &&
			n.Spec.Labels[engine.LabelLost] == "" && !isExcluded
		m := Machine{ID: n.ID, Host: n.Description.Hostname, Ready: ready}
		if n.ID == settings.Swarm.NodeID {
			pool.Machines = slices.Insert(pool.Machines, 0, m)
		} else {
			pool.Machines = append(pool.Machines, m)
		}
	}
	return pool, nil
}
