package docker

import (
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// place returns the machine of the swarm on which a deployment with these volumes and directories must run: that which has
// them, or else that of the engine. The cluster knows of the recorded volumes where they are. Where others are follows from
// services that have them already.
func (l *locator) place(mounts []mount.Mount, recorded []plugin.Volume) (*swarm.Node, error) {
	var node *swarm.Node
	because := ""
	settle := func(found *swarm.Node, storage, name string) error {
		if node != nil && found.ID != node.ID {
			return errs.New(errs.Invalid, `use "docker": %s and %s are on different machines: use one of them, or another volume`, because, storage)
		}
		if err := checkNode(found, storage, name); err != nil {
			return err
		}
		node, because = found, storage
		return nil
	}
	for _, v := range recorded {
		found := l.nodeOf(v)
		if found == nil {
			return nil, errs.New(errs.Conflict, "%s is on %s, which has left the swarm, and no runner has found the volume since: let that machine join again, %s",
				v.Source, v.Host, hereRemedy(v.Name))
		}
		if err := settle(found, v.Source, v.Name); err != nil {
			return nil, err
		}
	}
	mounts = slices.DeleteFunc(slices.Clone(mounts), func(m mount.Mount) bool {
		return slices.ContainsFunc(recorded, func(v plugin.Volume) bool { return v.Source == m.Source }) || m.Type == mount.TypeBind && node != nil
	})
	for _, s := range l.services {
		storage := commonMount(s, l.req.App, mounts)
		if storage == "" || s.PinnedNode() == "" || l.req.Known.Here {
			continue
		}
		found := l.node(s.PinnedNode())
		if found == nil && l.req.Known.Recorded && (!strings.HasPrefix(storage, "/") || commonMount(s, l.req.App, writable(mounts)) != "") {
			return nil, errs.New(errs.Conflict, "%s is on a machine that has left the swarm: let it join again, %s", storage, hereRemedy("VOLUME"))
		}
		if found == nil {
			continue
		}
		if err := settle(found, storage, "VOLUME"); err != nil {
			return nil, err
		}
	}
	if node == nil {
		node = l.node(l.Settings.Swarm.NodeID)
	}
	return node, nil
}

// writable returns the mounts of volumes and directories that instances write to.
func writable(mounts []mount.Mount) []mount.Mount {
	return slices.DeleteFunc(slices.Clone(mounts), func(m mount.Mount) bool { return len(written([]mount.Mount{m})) == 0 })
}

// checkNode returns an error if the machine with some storage cannot start tasks. Name is that of the volume in the project file.
func checkNode(node *swarm.Node, storage, name string) error {
	// A new leader of the swarm takes half a minute to declare a machine down, but knows at once which managers it reaches.
	unreachable := node.Status.State != swarm.NodeStateReady && node.ManagerStatus != nil && node.ManagerStatus.Reachability == swarm.ReachabilityUnreachable
	switch host := node.Description.Hostname; {
	case node.Status.State == swarm.NodeStateDown || unreachable:
		return errs.New(errs.Conflict, "%s is on %s, which is down: start that machine, %s", storage, host, hereRemedy(name))
	case node.Spec.Availability == swarm.NodeAvailabilityDrain || node.Spec.Availability == swarm.NodeAvailabilityPause:
		return errs.New(errs.Conflict, `%s is on %s, which takes no tasks: run "docker node update --availability=active %[2]s", %s`, storage, host, hereRemedy(name))
	}
	return nil
}

// usableNode returns the machine that a service must run on, or an error if that cannot start tasks.
func usableNode(ctx context.Context, s *engine.Service) (*swarm.Node, error) {
	found, err := s.Engine.Managers.NodeInspect(ctx, s.PinnedNode(), client.NodeInspectOptions{})
	if errdefs.IsNotFound(err) {
		return nil, errs.New(errs.Conflict, `the app's data is on a machine that has left the swarm: run "waypoint up", or restore a backup with "waypoint volume restore -host=HOST VOLUME"`)
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "inspect the machine of service %s: %w", s.Spec.Name, err)
	}
	return &found.Node, checkNode(&found.Node, "the app's data", "VOLUME")
}

// node returns a machine of the swarm, nil if it has left.
func (l *locator) node(id string) *swarm.Node {
	if at := slices.IndexFunc(l.nodes, func(n swarm.Node) bool { return n.ID == id }); at >= 0 {
		return &l.nodes[at]
	}
	return nil
}

// nodeOf returns the machine that has a recorded volume, nil if it has left. A machine that joins again has another ID, which
// its runner records when it finds the volume. Only volumes without an ID are looked for on a machine of the same name.
func (l *locator) nodeOf(v plugin.Volume) *swarm.Node {
	if l.here(v) {
		return l.node(l.Settings.Swarm.NodeID)
	}
	if found := l.node(v.Machine); found != nil || v.ID != "" {
		return found
	}
	var same *swarm.Node
	for i, n := range l.nodes {
		if n.Description.Hostname == v.Host {
			if same != nil && same.Status.State != swarm.NodeStateDown && n.Status.State != swarm.NodeStateDown {
				return nil // nobody knows which one
			}
			if same == nil || n.Status.State != swarm.NodeStateDown {
				same = &l.nodes[i]
			}
		}
	}
	return same
}
