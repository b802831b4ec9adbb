package storage

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// This file has what a deployment does differently for volumes with copies. Package engine says how they are mounted.

// copiesSource is a Docker volume that leads to a volume with copies, or to a directory in it.
type copiesSource struct {
	ID  string `json:"id"`
	Dir string `json:"dir"`
	// NoCopy keeps the engine from giving an empty volume the owner and the files that the image has at its path.
	NoCopy bool `json:"no_copy,omitempty"`
}

// addCopies notes that the deployment mounts a directory in a volume with copies, or all of it if inner is "". It
// returns the engine's name for that.
func (p *Plan) addCopies(v plugin.Volume, inner string) (source string) {
	source = v.Source
	if inner != "" {
		source += "." + shortHash(inner)
	}
	if p.Copies == nil {
		p.Copies = map[string]copiesSource{}
	}
	p.Copies[source] = copiesSource{ID: v.ID, Dir: path.Join(v.Path, inner)}
	return source
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:4])
}

func hasCopies(m mount.Mount) bool {
	id, _ := engine.CopiesOf(m)
	return id != ""
}

// wishOf returns what kind of volume the user wants under a name.
func wishOf(known plugin.KnownVolumes, name string) plugin.VolumeWish {
	if known.Copies == nil {
		return plugin.VolumeWish{}
	}
	return known.Copies.Wish(name)
}

// findAny returns the volume, with copies or plain, for a mount whose source is a name in the project file.
func (l *locator) findAny(ctx context.Context, m mount.Mount) (usedVolume, error) {
	v, found, err := l.findCopies(ctx, m.Source)
	if err != nil || found {
		return usedVolume{Volume: v}, err
	}
	if l.recordOf(m.Source).HasCopies() {
		// The user has given up a removed volume. A plain one of that name may still have files from long ago.
		v = plugin.Volume{Name: m.Source, Source: ownName(l.req.App, m.Source)}
		return usedVolume{Volume: v, isNew: true, getsCopies: true}, nil
	}
	v, recorded, err := l.find(ctx, m)
	if err != nil {
		return usedVolume{}, err
	}
	used := usedVolume{Volume: v, recorded: recorded, isNew: !recorded && !l.exists(v.Source)}
	wish := wishOf(l.req.Known, v.Name)
	if used.isNew && wish.MovedFrom != "" {
		return usedVolume{}, errs.New(errs.Conflict, "volume %s does not exist yet, and the app would start without the "+
			`files of %s: run "%s" where these files are, or remove moved_from to start empty`,
			v.Name, wish.MovedFrom, plugin.FillCommands(wish.MovedFrom, v.Name, l.req.App.Project, l.req.App.Workspace))
	}
	// What takes the place of a plain volume that the user has given up with -volumes-here is a plain volume too.
	replacesPlain := !recorded && l.recordOf(v.Name).Name != ""
	switch {
	case replacesPlain || slices.Contains(l.declined, v.Name):
	case used.isNew:
		used.getsCopies = wish.Copies
	default:
		used.getsCopies = wish.Asked
	}
	return used, nil
}

// recordOf returns the cluster's record of a volume, or the zero value.
func (l *locator) recordOf(name string) plugin.Volume {
	for _, v := range l.req.Known.Volumes {
		if v.Name == name {
			return v
		}
	}
	return plugin.Volume{}
}

// findCopies returns the volume with copies that has a name. It returns an error if the engine cannot mount it.
func (l *locator) findCopies(ctx context.Context, name string) (v plugin.Volume, found bool, err error) {
	if l.req.Known.Copies != nil {
		v, found, err = l.req.Known.Copies.Find(ctx, name)
	}
	switch {
	case err != nil:
		return v, false, err
	case found && l.isStandalone():
		return v, false, errs.New(errs.Conflict, "volume %s has copies, and a standalone app cannot follow it to "+
			"another machine: give the app a volume of its own, or remove what makes it standalone", name)
	case found && len(l.nodes) == 0:
		return v, false, errs.New(errs.Conflict, "volume %s has copies on the machines of the cluster, and the Docker "+
			"engine on %s is not in their swarm: add -remote", name, l.Settings.Name)
	case !found && l.recordOf(name).HasCopies() && !l.req.Known.Here:
		return v, false, errs.New(errs.Conflict, "volume %s was removed, and the app would start without its data: %s",
			name, lostVolumeRemedy(name))
	case !found && l.req.Known.Copies != nil && !l.req.Known.Here:
		return v, false, l.checkNotForgotten(ctx, name)
	}
	return v, found, nil
}

// checkNotForgotten returns an error if a service of the workspace mounts a volume with copies of this name that the
// cluster does not know. That is so after the servers were restored from a snapshot that is older than the volume.
func (l *locator) checkNotForgotten(ctx context.Context, name string) error {
	for _, s := range l.services {
		for _, m := range s.Mounts() {
			id, _ := engine.CopiesOf(m)
			hasName := id != "" && strings.Contains(m.Source, "_"+name+"."+id)
			if !hasName || !l.isOfWorkspace(s.Spec.Labels) {
				continue
			}
			// Other errors are those of a volume whose conversion was interrupted, which this job finishes.
			if _, err := l.req.Known.Copies.Writers(ctx, []string{id}); errs.Is(err, errs.NotFound) {
				return errs.New(errs.Conflict, "service %s has volume %s with copies, which the servers do not know, "+
					`so the app would start on old or empty files. "waypoint machine list" says where its files are. `+
					"To go on without them, add -volumes-here", s.Spec.Name, name)
			}
		}
	}
	return nil
}

// errDryRun is the error of a dry run that would have to change a volume.
func errDryRun() error {
	return errs.New(errs.Conflict, "a volume has to be created or converted first")
}

// provideCopies converts the plain volumes that are to get copies, and creates the new ones.
func (l *locator) provideCopies(ctx context.Context, found layout) error {
	if l.req.DryRun {
		return errDryRun()
	}
	writer := found.writer()
	if found.node != nil {
		writer = found.node.Description.Hostname
	}
	var plain []plugin.Volume
	seen := map[string]bool{} // An app can mount a volume at several paths.
	for _, v := range found.volumes {
		if !v.getsCopies || seen[v.Name] {
			continue
		}
		seen[v.Name] = true
		if !v.isNew {
			plain = append(plain, l.onNode(v, found.node))
			continue
		}
		if err := l.createCopies(ctx, v.Name, writer); err != nil {
			return err
		}
	}
	if len(plain) == 0 {
		return nil
	}
	if len(l.nodes) == 0 {
		return errNoCopies(plain[0].Name, l.errNoSwarm())
	}
	return l.convert(ctx, plain)
}

// createCopies creates an empty volume with copies. If that is impossible, and was only the default, the volume is
// noted as one that stays plain.
func (l *locator) createCopies(ctx context.Context, name, writer string) error {
	err := l.errNoSwarm()
	standalone := l.standaloneSibling(name)
	switch {
	case len(l.nodes) == 0:
	case standalone != "":
		err = errs.New(errs.Unimplemented,
			"app %s mounts it too, is standalone, and cannot follow a volume to another machine", standalone)
	default:
		_, err = l.req.Known.Copies.Create(ctx, name, writer, l.placement, l.req.Memory)
	}
	if !errs.Is(err, errs.Unimplemented) {
		return err
	}
	if l.recordOf(name).HasCopies() {
		return fmt.Errorf("create volume %s again: %w", name, err)
	}
	if wishOf(l.req.Known, name).Asked {
		return errNoCopies(name, err)
	}
	fmt.Fprintf(l.req.Output, "volume %s gets no copies, and is lost with its machine: %v\n", name, err)
	l.declined = append(l.declined, name)
	return nil
}

func (l *locator) errNoSwarm() error {
	if l.isStandalone() {
		return errs.New(errs.Unimplemented, "the app is standalone, and cannot follow a volume to another machine")
	}
	return errs.New(errs.Unimplemented,
		"the Docker engine on %s is not in the swarm of the cluster's machines", l.Settings.Name)
}

func errNoCopies(name string, why error) error {
	return errs.New(errs.Invalid, "volume %s cannot have the copies that its block asks for: %w. "+
		"For a plain volume, set copies = 1", name, why)
}

// writer returns the writer of the deployment's oldest volume with copies, or "". The other volumes move there.
func (found layout) writer() string {
	var oldest plugin.Volume
	for _, v := range found.volumes {
		if v.HasCopies() && (oldest.ID == "" || v.ID < oldest.ID) { // IDs begin with the time.
			oldest = v.Volume
		}
	}
	return oldest.Host
}

// tying returns those mounts of the deployment that keep it on one machine.
func (found layout) tying(mounts []mount.Mount) []mount.Mount {
	withCopies := func(v usedVolume) bool { return v.HasCopies() || v.getsCopies }
	followsCopies := slices.ContainsFunc(found.volumes, withCopies)
	return slices.DeleteFunc(mounts, func(m mount.Mount) bool {
		isCreated := func(v usedVolume) bool { return v.isNew && v.getsCopies && v.Source == m.Source }
		isFree := !ties(m) || slices.ContainsFunc(found.volumes, isCreated)
		return m.Type == mount.TypeTmpfs || (followsCopies && isFree)
	})
}

// ties reports whether a mount keeps an app from following its volumes with copies to another machine.
func ties(m mount.Mount) bool {
	if m.Type != mount.TypeBind {
		return m.Type == mount.TypeVolume && !hasCopies(m)
	}
	onEachMachine := []string{
		"/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo", "/etc/ssl/certs",
		"/var/run/docker.sock", "/run/docker.sock", "/proc", "/sys", "/dev/null", "/dev/random", "/dev/urandom",
	}
	return !slices.Contains(onEachMachine, path.Clean(m.Source))
}

// tiedBy returns plugin.Plan.TiedBy for instances with these mounts.
func tiedBy(mounts []mount.Mount) string {
	at := slices.IndexFunc(mounts, ties)
	switch {
	case at < 0 || !slices.ContainsFunc(mounts, hasCopies):
		return ""
	case mounts[at].Type == mount.TypeVolume:
		return "volume " + mounts[at].Source
	case isDirectory(mounts[at].Source):
		return "directory " + mounts[at].Source
	}
	return "file " + mounts[at].Source
}

// sharedSources returns Plan.Shared. Instances that share a volume with copies with each other can share it
// with another version too.
func (l *locator) sharedSources(volumes []usedVolume, plan *Plan, replicas int) []string {
	var sources []string
	for _, v := range volumes {
		isShared := wishOf(l.req.Known, v.Name).Shared || (v.HasCopies() && replicas > 1)
		if !v.written || !isShared {
			continue
		}
		sources = append(sources, v.Source)
		for source, copies := range plan.Copies {
			if copies.ID == v.ID {
				sources = append(sources, source)
			}
		}
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}

// unsharedStorage returns plugin.Plan.Shared: what instances with these mounts write to, except for the volumes that
// the project file allows them to share. The volumes are those of the plan.
func unsharedStorage(mounts []mount.Mount, volumes []plugin.Volume, known plugin.KnownVolumes) []string {
	var all []string
	for _, m := range mounts {
		id, _ := engine.CopiesOf(m)
		at := slices.IndexFunc(volumes, func(v plugin.Volume) bool {
			return v.Source == m.Source || (id != "" && v.ID == id)
		})
		if at >= 0 && wishOf(known, volumes[at].Name).Shared {
			continue
		}
		if at >= 0 && id != "" {
			m.Source = volumes[at].Name // The engine's name is long, and users never need it.
		}
		all = append(all, Written([]mount.Mount{m})...)
	}
	return all
}

// writerNode returns the node of a writer, or an error if it cannot start tasks.
func (l *locator) writerNode(host string) (*swarm.Node, error) {
	node := engine.NodeNamed(l.nodes, host)
	if node == nil {
		return nil, engine.ErrNoWriterNode(host)
	}
	return node, checkWriterNode(node)
}

// checkWriterNode is checkNode for the writer of a volume with copies.
func checkWriterNode(node *swarm.Node) error {
	state := "takes no tasks"
	if isDown(node) {
		state = "is down"
	} else if node.Spec.Availability == swarm.NodeAvailabilityActive {
		return nil
	}
	return errs.New(errs.Conflict, `%s writes to the app's volumes, and %s: `+
		`try again when "waypoint volume list" shows another primary machine, or choose one with "waypoint volume move"`,
		node.Description.Hostname, state)
}
