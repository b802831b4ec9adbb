package fsm

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxPaths is how many paths a hostname may have. Each request to the host is compared with all of them.
const maxPaths = 100

// pathAdd routes a path of a hostname to an app. If the hostname has the path already, the path moves to that app.
func pathAdd(o *op, c *commandpb.PathAdd) (*commandpb.Result, error) {
	app := c.GetApp()
	host := o.HostnameOf(c.GetHost())
	if err := cmp.Or(o.checkRef(app), checkServed(o, app)); err != nil {
		return nil, err
	}
	port, err := hostnamePort(o, app, c.GetPort())
	if err != nil {
		return nil, err
	}
	at, found := findPath(host, c.GetPath())
	switch {
	case host.GetApp().GetProject() != app.GetProject() || host.GetApp().GetWorkspace() != app.GetWorkspace():
		return nil, errs.New(errs.NotFound,
			"no app of project %q in workspace %q has the hostname %s: add it without a path first",
			app.GetProject(), app.GetWorkspace(), c.GetHost())
	case host.GetRedirect() != "":
		return nil, errs.New(errs.Conflict, "%s redirects to %s: add the path there", c.GetHost(), host.GetRedirect())
	case found && host.GetPaths()[at].GetApp() == app.GetApp() && host.GetPaths()[at].GetPort() == port:
		return unchanged(host.GetName()), nil
	case !found && len(host.GetPaths()) >= maxPaths:
		return nil, errs.New(errs.Exhausted, "%s has %d paths, which is the limit: delete one first",
			c.GetHost(), maxPaths)
	}
	row := proto.CloneOf(host)
	if !found {
		row.Paths = slices.Insert(row.Paths, at, nil)
	}
	row.Paths[at] = &hostnamepb.Path{Path: c.GetPath(), App: app.GetApp(), Port: port, CreatedAt: o.now}
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

func aboutPath(o *op, c *commandpb.PathDelete) ([]subject, error) {
	return existing("hostname", c.GetHost(), o.HostnameOf)
}

// pathDelete gives a path back to the app of its host.
func pathDelete(o *op, c *commandpb.PathDelete) (*commandpb.Result, error) {
	row := proto.CloneOf(o.HostnameOf(c.GetHost()))
	at, found := findPath(row, c.GetPath())
	if !found {
		return nil, errs.New(errs.NotFound, "%s has no path %s: see \"waypoint hostname list\"",
			c.GetHost(), c.GetPath())
	}
	row.Paths = slices.Delete(row.Paths, at, at+1)
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

// findPath returns the position of a path among the sorted paths of a hostname, or where it would be inserted.
func findPath(host *hostnamepb.Hostname, path string) (at int, found bool) {
	return slices.BinarySearchFunc(host.GetPaths(), path, func(p *hostnamepb.Path, path string) int {
		return strings.Compare(p.GetPath(), path)
	})
}

// checkNoPaths refuses a change that would take the paths of a host from their apps.
func checkNoPaths(host *hostnamepb.Hostname) error {
	if paths := host.GetPaths(); len(paths) > 0 {
		return errs.New(errs.Conflict, "%s%s leads to app %q: delete that first",
			host.GetName(), paths[0].GetPath(), paths[0].GetApp())
	}
	return nil
}

// pathEntry returns a path of a host as a hostname, nil if there is none.
func pathEntry(host *hostnamepb.Hostname, path string) *hostnamepb.Hostname {
	if at, found := findPath(host, path); found {
		return state.PathEntry(host, host.GetPaths()[at])
	}
	return nil
}
