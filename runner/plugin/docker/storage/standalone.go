package storage

import (
	"context"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// A standalone app runs on the machine of its job, and cannot follow its data. This file keeps the two together.

// isStandalone reports whether the deployment gets plain containers although the engine is in a swarm.
func (l *locator) isStandalone() bool { return len(l.nodes) == 0 && l.Settings.Swarm.ControlAvailable }

// standaloneSibling returns the name of another app in the project file that is standalone and mounts a volume, or "".
func (l *locator) standaloneSibling(volume string) string {
	isVolume := func(text string) bool { return strings.HasPrefix(text, volume+":") }
	for _, sibling := range l.req.Siblings {
		if sibling.Body == nil {
			continue
		}
		// An error concerns other attributes, or is reported when the sibling is deployed.
		spec, _ := l.req.Decode(sibling.Body)
		if spec.Standalone && slices.ContainsFunc(spec.Volumes, isVolume) {
			return sibling.App.Name
		}
	}
	return ""
}

// checkStandalone returns an error if a standalone deployment with these mounts would start on an empty or old
// directory, because the app has written to that path on another machine while it was a service. The cluster records
// where volumes are, but not where directories are.
func (l *locator) checkStandalone(ctx context.Context, mounts []mount.Mount) error {
	if !l.isStandalone() || l.req.Known.Here {
		return nil
	}
	services, err := l.Engine.Services(ctx, engine.AppLabels(l.req.App))
	if err != nil {
		return err
	}
	containers, err := l.Engine.Containers(ctx, engine.AppLabels(l.req.App))
	if err != nil {
		return err
	}
	dir, node := directoryElsewhere(l.req.App, mounts, l.Settings.Swarm.NodeID, services, containers)
	if dir == "" {
		return nil
	}
	host := "another machine"
	if found, err := l.Engine.Managers.NodeInspect(ctx, node, client.NodeInspectOptions{}); err == nil {
		host = found.Node.Description.Hostname
	}
	return errs.New(errs.Conflict, "the app has its directory %s on %s, and would start without that data, because a "+
		"standalone app runs on %s, the machine of its job: deploy there with -remote -host=HOST, or copy the "+
		"directory and add -volumes-here", dir, host, l.Settings.Name)
}

// directoryElsewhere returns a directory among the mounts that the app's services have on another node than here, and
// the ID of that node. It returns nothing if there is none. A directory that the app's containers have on this machine
// does not count, because the app has moved already.
func directoryElsewhere(
	app plugin.App, mounts []mount.Mount, here string, services []*engine.Service, containers []container.Summary,
) (dir, node string) {
	for _, m := range writable(mounts) {
		isSame := func(other mount.Mount) bool { return other.Type == m.Type && other.Source == m.Source }
		mountsIt := func(c container.Summary) bool { return slices.ContainsFunc(engine.MountsOf(c), isSame) }
		if m.Type != mount.TypeBind || !ties(m) || slices.ContainsFunc(containers, mountsIt) {
			continue
		}
		for _, s := range services {
			pinned := s.PinnedNode()
			if pinned != "" && pinned != here && commonMount(s, app, []mount.Mount{m}) != "" {
				return m.Source, pinned
			}
		}
	}
	return "", ""
}

// checkLeftDirectories returns an error if a deployment with these mounts would start on an empty or old directory,
// because the serving version writes to that path in plain containers on another machine. Only in a swarm can a job go
// to another machine without the user's choice.
func checkLeftDirectories(req *plugin.DeployRequest, mounts []mount.Mount, inSwarm bool) error {
	host := req.Serving.OtherHost
	if !inSwarm || host == "" || req.Known.Here {
		return nil
	}
	for _, m := range writable(mounts) {
		if m.Type == mount.TypeBind && ties(m) && slices.Contains(req.Serving.Shared, "directory "+m.Source) {
			return errs.New(errs.Conflict, "v%d has its directory %s on %s, and a new version from this machine would "+
				"start without that data: deploy with -remote -host=%[3]s, or copy the directory and add -volumes-here",
				req.Serving.Sequence, m.Source, host)
		}
	}
	return nil
}
