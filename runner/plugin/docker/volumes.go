package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// labelExternal lists the volumes that a container has from somebody else.
const labelExternal = "waypoint.external"

// hereRemedy says what users can do about a volume that they cannot reach. Name is that in the project file.
func hereRemedy(name string) string {
	return fmt.Sprintf(`restore a backup with "waypoint volume restore -host=HOST %s", or add -volumes-here to go on without that data`, name)
}

func errMissing(v plugin.Volume) error {
	return errs.New(errs.Conflict, "volume %s is missing on %s: that machine was removed or replaced, or the volume was deleted. "+
		"The app would start without its data: %s", v.Name, v.Host, hereRemedy(v.Name))
}

func errNoExternal(name, host string) error {
	return errs.New(errs.NotFound, `use "docker": external_volumes: there is no volume %s on %s: create it with "docker volume create %[1]s", or use volumes for a new one`,
		name, host)
}

// locator finds out which volumes a deployment gets, and where it can run with them.
type locator struct {
	*engine.Inventory
	req      *plugin.DeployRequest
	services []*engine.Service // of the swarm, if the engine is in one
	nodes    []swarm.Node      // likewise
}

func newLocator(ctx context.Context, e *engine.Engine, req *plugin.DeployRequest, inSwarm bool) (*locator, error) {
	volumes, err := engine.NewInventory(ctx, e)
	if err != nil {
		return nil, err
	}
	l := &locator{Inventory: volumes, req: req}
	if !inSwarm {
		return l, nil
	}
	if l.services, err = e.Services(ctx, nil); err != nil {
		return l, err
	}
	nodes, err := e.Managers.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return l, errs.New(errs.Unavailable, "list the machines of the swarm: %w", err)
	}
	l.nodes = nodes.Items
	return l, nil
}

// locate returns the volumes of the project that a deployment writes to. It adds to found where all are, and applies that to
// the body.
func (l *locator) locate(ctx context.Context, body *Body, found *data) ([]plugin.Volume, error) {
	found.Volumes = map[string]string{}
	var written, recorded []plugin.Volume
	for _, text := range slices.Concat(body.Volumes, found.ImageVolumes) {
		m, err := parseMount("volumes", text)
		if err != nil {
			return nil, err
		}
		v, known, err := l.find(ctx, m)
		if err != nil {
			return nil, err
		}
		found.Volumes[m.Source] = v.Source
		if known {
			recorded = append(recorded, v)
		}
		if !m.ReadOnly {
			written = append(written, v)
		}
	}
	for _, text := range body.ExternalVolumes {
		m, err := parseMount("external_volumes", text)
		if err != nil {
			return nil, err
		}
		if !l.exists(m.Source) {
			return nil, errNoExternal(m.Source, l.Settings.Name)
		}
		if err := l.checkOwner(m.Source); err != nil {
			return nil, err
		}
	}
	body.use(found)
	mounts, err := body.mounts(l.req.App)
	mounts = slices.DeleteFunc(mounts, func(m mount.Mount) bool { return m.Type == mount.TypeTmpfs })
	if err != nil || len(l.nodes) == 0 || len(mounts) == 0 {
		return written, err
	}
	node, err := l.place(mounts, recorded)
	if err != nil {
		return nil, err
	}
	found.Node = node.ID
	for i := range written {
		written[i].Host, written[i].Machine = node.Description.Hostname, node.ID
		if node.ID != l.Machine() { // The ID of a volume there is only known from its record.
			written[i].ID = bySource(recorded, written[i].Source).ID
		}
	}
	return written, nil
}

// find returns the volume for a mount whose source is a name in the project file. It reports whether the cluster knew it.
func (l *locator) find(ctx context.Context, m mount.Mount) (v plugin.Volume, recorded bool, err error) {
	at := slices.IndexFunc(l.req.Known.Volumes, func(v plugin.Volume) bool { return v.Name == m.Source })
	if at >= 0 {
		v = l.req.Known.Volumes[at]
		switch {
		case l.here(v):
			return l.Describe(v.Name, v.Source), true, nil
		case l.req.Known.Here:
		case v.Missing || l.Expects(v) && !l.onOtherNode(v):
			return v, true, errMissing(v)
		case len(l.nodes) > 0:
			return v, true, nil
		default:
			return v, true, errs.New(errs.Conflict, `volume %q is on %s, not on %s: deploy there ("waypoint up -remote -host=%s"), %s`,
				v.Name, v.Host, l.Settings.Name, v.Host, hereRemedy(v.Name))
		}
	}
	source, err := l.choose(ctx, m)
	if err != nil {
		return v, false, err
	}
	if err := l.checkLeft(m.Source, source); err != nil {
		return v, false, err
	}
	if !l.Contains(source) && source != m.Source {
		fmt.Fprintf(l.req.Output, "volume %s is new: %s\n", m.Source, source)
	}
	return l.Describe(m.Source, source), false, nil
}

// here reports whether a recorded volume is on the engine's machine, which may have another ID since.
func (l *locator) here(v plugin.Volume) bool { return l.Has(v) && !l.onOtherNode(v) }

// onOtherNode reports whether the machine of a record is another one of the swarm, and is up.
func (l *locator) onOtherNode(v plugin.Volume) bool {
	node := l.node(v.Machine)
	return node != nil && node.ID != l.Machine() && node.Status.State == swarm.NodeStateReady
}

// ownName returns the name in the engine for a new volume of the project.
func ownName(app plugin.App, name string) string {
	project := app.Project
	if app.Workspace != "default" {
		project += "-" + app.Workspace
	}
	return engine.ObjectName(project) + "_" + name
}

// choose returns the name in the engine for a volume that the cluster does not know. It is that of a new volume, unless
// release 0.1 has made one, whose name is that in the project file.
func (l *locator) choose(ctx context.Context, m mount.Mount) (string, error) {
	if !l.req.Known.Recorded {
		return m.Source, nil
	}
	own := ownName(l.req.App, m.Source)
	there, exists := l.Volumes[own]
	if exists && there.Labels[engine.LabelProject] == l.req.App.Project && there.Labels[engine.LabelWorkspace] == l.req.App.Workspace {
		return own, nil
	}
	user := ""
	switch {
	case l.exists(m.Source):
		var err error
		if user, err = l.otherUser(ctx, m); err != nil || user == "" {
			return m.Source, err
		}
		own = m.Source
	case exists:
		user = "something else, such as Docker Compose"
	default:
		return own, nil
	}
	return "", errs.New(errs.Conflict, "volume %s belongs to %s. To share it, write external_volumes = [\"%s:%s\"] instead of volumes; for one of its own, choose another name"+
		" (in a Compose file, stop its containers and give the volume \"name: %s\" and \"external: true\")", own, user, own, m.Target, own)
}

// exists reports whether a machine has a volume, as far as the engine knows.
func (l *locator) exists(name string) bool {
	return l.Contains(name) || !l.req.Known.Here && slices.ContainsFunc(l.services, func(s *engine.Service) bool { return s.UsesVolume(name) })
}

// otherUser returns who else writes to a volume of release 0.1, for messages. Newer deployments are in the cluster's records.
func (l *locator) otherUser(ctx context.Context, m mount.Mount) (string, error) {
	if m.ReadOnly {
		return "", nil
	}
	found, err := l.Engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("volume", m.Source)})
	if err != nil {
		return "", errs.New(errs.Unavailable, "list the containers of volume %s: %w", m.Source, err)
	}
	for _, c := range found.Items {
		writes := slices.ContainsFunc(c.Mounts, func(p container.MountPoint) bool { return p.Name == m.Source && p.RW })
		if user := l.stranger(c.Labels, m.Source); writes && user != "" {
			return user, nil
		}
		if writes && c.Labels[engine.LabelProject] == "" && engine.IsRunning(c) {
			return "container " + engine.ContainerName(c), nil
		}
	}
	for _, s := range l.services {
		if user := l.stranger(s.Spec.Labels, m.Source); user != "" && s.UsesVolume(m.Source) {
			return user, nil
		}
	}
	return "", nil
}

// stranger returns the project of a container or service with these labels, unless it is the own one, or has the volume
// from somebody else.
func (l *locator) stranger(labels map[string]string, volume string) string {
	project, workspace := labels[engine.LabelProject], labels[engine.LabelWorkspace]
	if project == "" || project == l.req.App.Project && workspace == l.req.App.Workspace ||
		slices.Contains(strings.Split(labels[labelExternal], ","), volume) {
		return ""
	}
	return fmt.Sprintf("project %s in workspace %s", project, workspace)
}
