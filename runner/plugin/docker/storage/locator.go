package storage

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// LabelExternal lists the volumes that a container or service has from external_volumes.
const LabelExternal = "waypoint.external"

// lostVolumeRemedy says what users can do about a volume that they cannot reach. The name is what the project file
// calls the volume.
func lostVolumeRemedy(name string) string {
	return fmt.Sprintf(`restore a backup with "waypoint volume restore -host=HOST %s", `+
		`or add -volumes-here to go on without that data`, name)
}

func errMissing(v plugin.Volume) error {
	return errs.New(errs.Conflict, "volume %s is missing on %s: that machine was removed or replaced, or the volume "+
		"was deleted. The app would start without its data: %s", v.Name, v.Host, lostVolumeRemedy(v.Name))
}

func errNoExternal(name, host string) error {
	return errs.New(errs.NotFound, `use "docker": external_volumes: there is no volume %s on %s: `+
		`create it with "docker volume create %[1]s", or use volumes for a new one`, name, host)
}

// locator finds out which volumes a deployment gets, and where it can run with them.
type locator struct {
	*engine.Inventory
	req      *Request
	services []*engine.Service // all services of the swarm; empty if the engine is in no swarm
	nodes    []swarm.Node      // all nodes of the swarm; empty if the engine is in no swarm
	declined []string          // the names of the new volumes that were to have copies by default, but cannot

	placement []string                     // the rules of Spec.Placement
	labels    map[string]map[string]string // the result of plugin.Labels, if there are rules
}

func newLocator(ctx context.Context, e *engine.Engine, req *Request, inSwarm bool) (*locator, error) {
	inventory, err := engine.NewInventory(ctx, e)
	if err != nil {
		return nil, err
	}
	if !inSwarm {
		return &locator{Inventory: inventory, req: req}, nil
	}
	services, err := e.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	nodes, err := e.Managers.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	return &locator{Inventory: inventory, req: req, services: services, nodes: nodes}, nil
}

// usedVolume is a volume of the project that a deployment mounts.
type usedVolume struct {
	plugin.Volume
	written  bool
	recorded bool // it is the plain volume that the cluster has recorded under its name
	isNew    bool // it is a plain volume that no machine is known to have
	// getsCopies says that the volume is to be created with copies, or to be converted.
	getsCopies bool
}

// layout is where the storage of a deployment is.
type layout struct {
	volumes []usedVolume
	node    *swarm.Node // the node that has the plain volumes and directories; nil if there are none, or no swarm
}

// locate returns the volumes of the project that a deployment writes to, after it has provided those with copies. It
// adds to the plan the engine's names of all volumes, and the node of the plain ones if the engine is in a swarm.
func (l *locator) locate(ctx context.Context, plan *Plan) ([]plugin.Volume, error) {
	if err := l.checkExternal(l.req.Spec.ExternalVolumes); err != nil {
		return nil, err
	}
	directories, err := l.planDirectories(ctx, plan)
	if err != nil {
		return nil, err
	}
	found, err := l.survey(ctx, plan, directories)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(found.volumes, func(v usedVolume) bool { return v.getsCopies }) {
		if err := l.provideCopies(ctx, found); err != nil {
			return nil, err
		}
		found, err = l.survey(ctx, plan, directories)
		if err != nil {
			return nil, err
		}
	}
	var written []plugin.Volume
	for _, v := range found.volumes {
		if v.getsCopies {
			return nil, errs.New(errs.Conflict, `volume %s has changed meanwhile: run "waypoint up" again`, v.Name)
		}
		if v.isNew && v.Source != v.Name {
			fmt.Fprintf(l.req.Output, "volume %s is new: %s\n", v.Name, v.Source)
		}
		if v.written {
			written = append(written, l.onNode(v, found.node))
		}
	}
	if found.node != nil {
		plan.Node = found.node.ID
	}
	plan.Shared = l.sharedSources(found.volumes, plan, l.req.Replicas)
	return written, nil
}

// survey finds the storage of a deployment, and notes the volumes in the plan. The directories are the volumes that
// take the place of binds.
func (l *locator) survey(ctx context.Context, plan *Plan, directories []usedVolume) (found layout, err error) {
	plan.Volumes = map[string]string{}
	found.volumes = slices.Clone(directories)
	for _, text := range slices.Concat(l.req.Spec.Volumes, plan.ImageVolumes) {
		m, err := parseMount("volumes", text)
		if err != nil {
			return layout{}, err
		}
		v, err := l.findAny(ctx, m)
		if err != nil {
			return layout{}, err
		}
		v.written = !m.ReadOnly
		plan.Volumes[m.Source] = v.Source
		if v.HasCopies() {
			plan.addCopies(v.Volume, "")
		}
		found.volumes = append(found.volumes, v)
	}
	mounts, err := l.req.Spec.With(*plan).Mounts(l.req.App)
	if err != nil {
		return layout{}, err
	}
	mounts = found.tying(mounts)
	if len(l.nodes) == 0 || len(mounts) == 0 {
		return found, l.checkPlaced(found)
	}
	var recorded []plugin.Volume
	for _, v := range found.volumes {
		if v.recorded {
			recorded = append(recorded, v.Volume)
		}
	}
	found.node, err = l.chooseNode(mounts, recorded, found.writer())
	if err != nil {
		return layout{}, err
	}
	return found, l.checkPlaced(found)
}

// onNode describes a volume as the cluster is to record it. The node is that of the plain volumes, or nil.
func (l *locator) onNode(v usedVolume, node *swarm.Node) plugin.Volume {
	if v.HasCopies() {
		if writer := engine.NodeNamed(l.nodes, v.Host); writer != nil {
			v.Machine = writer.ID
		}
		return v.Volume
	}
	if node == nil {
		return v.Volume
	}
	v.Host = node.Description.Hostname
	v.Machine = node.ID
	if node.ID != l.Machine() && !v.recorded {
		v.ID = "" // The ID of a volume on another machine is known only from its record.
	}
	return v.Volume
}

// checkExternal returns an error if an entry of external_volumes does not exist, or was left by a destroyed project.
func (l *locator) checkExternal(entries []string) error {
	for _, text := range entries {
		m, err := parseMount("external_volumes", text)
		if err != nil {
			return err
		}
		if !l.exists(m.Source) {
			return errNoExternal(m.Source, l.Settings.Name)
		}
		if err := l.checkOwner(m.Source); err != nil {
			return err
		}
	}
	return nil
}

// find returns the plain volume for a mount whose source is a name in the project file. It reports whether that is the
// volume that the cluster has recorded under that name.
func (l *locator) find(ctx context.Context, m mount.Mount) (v plugin.Volume, recorded bool, err error) {
	at := slices.IndexFunc(l.req.Known.Volumes, func(v plugin.Volume) bool { return v.Name == m.Source })
	if at >= 0 {
		v = l.req.Known.Volumes[at]
		switch {
		case l.isHere(v):
			return l.Describe(v.Name, v.Source), true, nil
		case l.req.Known.Here:
			// With -volumes-here the user gives the recorded volume up, so this machine gets a new one.
		case v.Missing || (l.Expects(v) && !l.onOtherNode(v)):
			return v, true, errMissing(v)
		case len(l.nodes) > 0:
			return v, true, nil // The swarm can run the deployment where the volume is.
		default:
			return v, true, errs.New(errs.Conflict,
				`volume %q is on %s, not on %s: deploy there ("waypoint up -remote -host=%s"), %s`,
				v.Name, v.Host, l.Settings.Name, v.Host, lostVolumeRemedy(v.Name))
		}
	}
	source, err := l.chooseSource(ctx, m)
	if err != nil {
		return v, false, err
	}
	if err := l.checkInheritance(m.Source, source); err != nil {
		return v, false, err
	}
	return l.Describe(m.Source, source), false, nil
}

// isHere reports whether a recorded volume is on the engine's machine, whose ID may have changed since the record.
func (l *locator) isHere(v plugin.Volume) bool { return l.Has(v) && !l.onOtherNode(v) }

// onOtherNode reports whether a record names another node of the swarm, and that node is up.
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

// chooseSource returns the engine's name for a volume that the cluster has not recorded. It chooses the name from
// ownName, unless release 0.1 has created the volume under its name in the project file.
func (l *locator) chooseSource(ctx context.Context, m mount.Mount) (string, error) {
	if l.req.App.Preview != nil {
		return l.previewSource(m.Source)
	}
	if !l.req.Known.Recorded {
		return m.Source, nil // The servers are too old to record volumes.
	}
	own := ownName(l.req.App, m.Source)
	existing, ownExists := l.Volumes[own]
	if ownExists && l.isOfWorkspace(existing.Labels) {
		return own, nil
	}
	if l.exists(m.Source) {
		writer, err := l.otherWriter(ctx, m)
		if err != nil || writer == "" {
			return m.Source, err
		}
		return "", errForeignVolume(m.Source, writer, m.Target)
	}
	if ownExists {
		return "", errForeignVolume(own, "something else, such as Docker Compose", m.Target)
	}
	return own, nil
}

func errForeignVolume(source, owner, target string) error {
	return errs.New(errs.Conflict, `volume %[1]s belongs to %[2]s. To share it, write `+
		`external_volumes = ["%[1]s:%[3]s"] instead of volumes; for one of its own, choose another name `+
		`(in a Compose file, stop its containers and give the volume "name: %[1]s" and "external: true")`,
		source, owner, target)
}

// isOfWorkspace reports whether an object with these labels belongs to the deployment's project and workspace.
func (l *locator) isOfWorkspace(labels map[string]string) bool {
	return labels[engine.LabelProject] == l.req.App.Project && labels[engine.LabelWorkspace] == l.req.App.Workspace
}

// exists reports whether any machine has a volume with this name, as far as the engine knows. With -volumes-here, only
// the engine's own machine counts.
func (l *locator) exists(name string) bool {
	if l.Contains(name) {
		return true
	}
	usesVolume := func(s *engine.Service) bool { return s.UsesVolume(name) }
	return !l.req.Known.Here && slices.ContainsFunc(l.services, usesVolume)
}

// otherWriter describes, for messages, who else writes to a volume of release 0.1. It returns "" if nobody does. The
// volumes of newer releases need no such search, because they are in the cluster's records.
func (l *locator) otherWriter(ctx context.Context, m mount.Mount) (string, error) {
	if m.ReadOnly {
		return "", nil
	}
	withVolume := client.Filters{}.Add("volume", m.Source)
	found, err := l.Engine.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: withVolume})
	if err != nil {
		return "", errs.New(errs.Unavailable, "list the containers of volume %s: %w", m.Source, err)
	}
	writesVolume := func(p container.MountPoint) bool { return p.Name == m.Source && p.RW }
	for _, c := range found.Items {
		if !slices.ContainsFunc(c.Mounts, writesVolume) {
			continue
		}
		if project := l.otherProject(c.Labels, m.Source); project != "" {
			return project, nil
		}
		if c.Labels[engine.LabelProject] == "" && engine.IsRunning(c) {
			return "container " + engine.ContainerName(c), nil
		}
	}
	for _, s := range l.services {
		if project := l.otherProject(s.Spec.Labels, m.Source); project != "" && s.UsesVolume(m.Source) {
			return project, nil
		}
	}
	return "", nil
}

// otherProject describes the project and workspace of a container or service with these labels. It returns "" if they
// are the deployment's own, or if the container or service has the volume only from external_volumes.
func (l *locator) otherProject(labels map[string]string, volume string) string {
	project := labels[engine.LabelProject]
	if project == "" || l.isOfWorkspace(labels) || hasExternalVolume(labels, volume) {
		return ""
	}
	return fmt.Sprintf("project %s in workspace %s", project, labels[engine.LabelWorkspace])
}
