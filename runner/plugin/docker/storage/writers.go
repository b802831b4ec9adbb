package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Two programs that write to the same files destroy most databases. The versions of one app take turns: see
// package docker. This file keeps an app from starting while anything else writes to its files, unless the user wants
// both to write.
const (
	// LabelShares has writer.shares as JSON, for starts without the project file. Releases before 0.3 did not set it.
	LabelShares = "waypoint.shares"
	// labelService is set by the swarm on the containers of its services.
	labelService = "com.docker.swarm.service.name"
)

// writer is a container or service with writable mounts, or a deployment that is about to start.
type writer struct {
	// name is the same for all versions of an app: "app shop/default/db", "container x" or "service y".
	name      string
	labels    map[string]string
	runs      bool
	locations []location
	// shares maps the name of another writer to the names of this writer's locations that the user wants both to write
	// to. It is nil if the writer has no such record.
	shares map[string][]string
}

// newWriter returns the writer for a container or service. The given name is used unless the labels name an app or a
// service.
func newWriter(i *engine.Inventory, name string, labels map[string]string, mounts []mount.Mount, runs bool) writer {
	w := writer{name: name, labels: labels, runs: runs, locations: writtenLocations(i, mounts, labels)}
	switch {
	case w.isApp():
		w.name = appWriterName(labels)
	case labels[labelService] != "":
		w.name = "service " + labels[labelService]
	}
	_ = json.Unmarshal([]byte(labels[LabelShares]), &w.shares) // Without the label, shares stays nil.
	return w
}

// appWriterName returns writer.name for the app with these labels.
func appWriterName(labels map[string]string) string {
	return "app " + labels[engine.LabelProject] + "/" + labels[engine.LabelWorkspace] + "/" + labels[engine.LabelApp]
}

func (w writer) project() string { return w.labels[engine.LabelProject] }

func (w writer) workspace() string { return w.labels[engine.LabelWorkspace] }

func (w writer) app() string { return w.labels[engine.LabelApp] }

func (w writer) isApp() bool { return w.project() != "" && w.app() != "" }

// inWorkspaceOf reports whether w is an app in the same project and workspace as another writer.
func (w writer) inWorkspaceOf(other writer) bool {
	return w.isApp() && w.project() == other.project() && w.workspace() == other.workspace()
}

func (w writer) writesTo(l location) bool { return slices.ContainsFunc(w.locations, l.overlaps) }

// share records that the user wants w and another writer to write to a location of w.
func (w writer) share(other string, l location) {
	if !slices.Contains(w.shares[other], l.name) {
		w.shares[other] = append(w.shares[other], l.name)
	}
}

// findWriters returns the writers on a node of the swarm, or on the engine's machine if node is empty. On other
// machines the engine knows only the services. Services with volumes with copies can come to any node.
func findWriters(ctx context.Context, i *engine.Inventory, node string) ([]writer, error) {
	services, err := i.Engine.Services(ctx, nil)
	if err != nil {
		return nil, err
	}
	if node == "" {
		node = i.Settings.Swarm.NodeID
	}
	var all []writer
	for _, s := range services {
		isProbe := s.Spec.Labels[labelProbe] != ""
		followsCopies := s.PinnedNode() == "" && len(s.Copies()) > 0
		if (s.PinnedNode() == node || followsCopies) && !isProbe {
			all = append(all, newWriter(i, "service "+s.Spec.Name, s.Spec.Labels, s.Mounts(), s.Replicas() > 0))
		}
	}
	if node != i.Settings.Swarm.NodeID {
		return all, nil
	}
	found, err := i.Engine.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list containers: %w", err)
	}
	for _, c := range found.Items {
		name := "container " + engine.ContainerName(c)
		all = append(all, newWriter(i, name, c.Labels, engine.MountsOf(c), engine.IsRunning(c)))
	}
	return all, nil
}

// clash is a location of a deployment that another program is writing to.
type clash struct {
	own, theirs location
	other       writer
}

// clashes returns where other programs are writing to the files of w.
func (w writer) clashes(all []writer) []clash {
	var found []clash
	for _, other := range all {
		if !other.runs || other.name == w.name {
			continue
		}
		for _, own := range w.locations {
			for _, theirs := range other.locations {
				// For containers that are no apps, only the very same directory counts, because monitoring tools and
				// file managers mount whole disks.
				if own.isSame(theirs) || (other.isApp() && own.overlaps(theirs)) {
					found = append(found, clash{own: own, theirs: theirs, other: other})
				}
			}
		}
	}
	return found
}

// accepts reports whether w may start in spite of a clash.
func (w writer) accepts(c clash, all []writer) bool {
	other := c.other
	if slices.Contains(w.shares[other.name], c.own.name) || slices.Contains(other.shares[w.name], c.theirs.name) {
		return true
	}
	if w.shares == nil && other.shares == nil {
		return true // Neither writer has a record, and release 0.2 has let them run together.
	}
	// To name a volume of another project in external_volumes is to share it, unless that project has a copy of the
	// same app.
	inOtherWorkspace := other.isApp() && !other.inWorkspaceOf(w)
	oneBorrowsVolume := c.own.name == c.theirs.name && c.own.external != c.theirs.external
	isCopy := w.app() == other.app() && c.own.target == c.theirs.target
	if inOtherWorkspace && oneBorrowsVolume && !isCopy {
		return true
	}
	// Nothing changes for the data if a version of the app is writing to it already.
	return slices.ContainsFunc(all, func(version writer) bool {
		return version.name == w.name && version.runs && version.writesTo(c.theirs)
	})
}

// Sharing says who else writes to the data of a new deployment.
type Sharing struct {
	Label      []byte   // the value of LabelShares; nil if the deployment writes to nothing
	OtherNames []string // what other versions of the app call the same files, in the form of Written
}

// checkDeploy returns an error if another program writes to the data of a new deployment with these mounts.
func checkDeploy(ctx context.Context, i *engine.Inventory, req *Request, mounts []mount.Mount) (Sharing, error) {
	if len(Written(mounts)) == 0 {
		return Sharing{}, nil
	}
	all, err := findWriters(ctx, i, req.Spec.plan.Node)
	if err != nil {
		return Sharing{}, err
	}
	w := newWriter(i, "", req.InstanceLabels, mounts, false)
	w.shares = map[string][]string{}
	for _, sibling := range req.Siblings {
		shareWithSibling(i, w, req, sibling)
	}
	shareDirectories(w, req)
	var sharing Sharing
	for _, version := range all {
		if version.name == w.name {
			w.inheritShares(version)
			sharing.OtherNames = append(sharing.OtherNames, w.otherNames(version)...)
		}
	}
	for _, c := range w.clashes(all) {
		if !req.ShareData && !w.accepts(c, all) {
			return Sharing{}, c.refusal(w, req.Siblings, true)
		}
		w.share(c.other.name, c.own)
	}
	sharing.Label, err = json.Marshal(w.shares)
	return sharing, err
}

// shareWithSibling records the locations of w that the project file gives to another app too.
func shareWithSibling(i *engine.Inventory, w writer, req *Request, sibling plugin.Sibling) {
	if sibling.Body == nil {
		return
	}
	spec, decodeErr := req.Decode(sibling.Body)
	mounts, mountsErr := spec.Mounts(sibling.App)
	// The sibling's body may need values of its own artifact. Then its mounts are unknown, and it may share anything.
	unknown := decodeErr != nil || mountsErr != nil
	for at, m := range mounts {
		if m.Type == mount.TypeVolume && !isExternal(m) {
			mounts[at].Source = sourceOf(req, w, m.Source)
		}
	}
	other := newWriter(i, "", engine.AppLabels(sibling.App), mounts, false)
	for _, own := range w.locations {
		if unknown || other.writesTo(own) {
			w.share(other.name, own)
		}
	}
}

// sourceOf returns the engine's name for a volume of the project file. The result is exact only if w writes to that
// volume, and no other volume matters to the caller.
func sourceOf(req *Request, w writer, name string) string {
	for _, v := range slices.Concat(req.Volumes, req.Known.Volumes) {
		if v.Name == name && w.writesTo(location{name: "volume " + v.Source}) {
			return v.Source
		}
	}
	if w.writesTo(location{name: "volume " + name}) {
		return name // Release 0.1 has created the volume under its name in the project file.
	}
	return ownName(req.App, name)
}

// inheritShares keeps the sharing that the user has allowed for another version of the app.
func (w writer) inheritShares(version writer) {
	for other, names := range version.shares {
		for _, own := range w.locations {
			if slices.Contains(names, own.name) {
				w.share(other, own)
			}
		}
	}
}

// otherNames returns the names under which another version of the app claims the files of w for itself. It leaves out
// the names that w uses too.
func (w writer) otherNames(version writer) []string {
	var names []string
	for _, theirs := range version.locations {
		renamed := !slices.ContainsFunc(w.locations, func(own location) bool { return own.name == theirs.name })
		claimed := engine.FirstCommon(version.labels[engine.LabelExclusive], theirs.name) != ""
		if renamed && claimed && w.writesTo(theirs) {
			names = append(names, theirs.name)
		}
	}
	return names
}

// CheckWriters returns an error if another program writes to the data of an existing deployment. The node is the ID of
// the deployment's node, or "" for the engine's machine.
func CheckWriters(
	ctx context.Context, e *engine.Engine, labels map[string]string, mounts []mount.Mount, node string,
) error {
	if len(Written(mounts)) == 0 {
		return nil
	}
	i, err := engine.NewInventory(ctx, e)
	if err != nil {
		return err
	}
	all, err := findWriters(ctx, i, node)
	if err != nil {
		return err
	}
	w := newWriter(i, "", labels, mounts, false)
	for _, c := range w.clashes(all) {
		if !w.accepts(c, all) {
			return c.refusal(w, nil, false)
		}
	}
	return nil
}

// refusal returns the error for a clash. If the job has a project file, the siblings are the other apps in that file.
func (c clash) refusal(w writer, siblings []plugin.Sibling, hasFile bool) error {
	app := c.other.app()
	inFile := slices.ContainsFunc(siblings, func(s plugin.Sibling) bool { return s.App.Name == app })
	who := "app " + app
	var remedy string
	switch {
	case !c.other.isApp():
		kind := strings.Fields(c.other.name)[0] // "container" or "service"
		who = c.other.name
		remedy = "Stop that " + kind + " first"
	case !c.other.inWorkspaceOf(w):
		who = fmt.Sprintf("app %s of project %s in workspace %s", app, c.other.project(), c.other.workspace())
		remedy = fmt.Sprintf(`Give each its own data, or stop that one first with `+
			`"waypoint scale -project=%s -workspace=%s %s=0"`, c.other.project(), c.other.workspace(), app)
	case hasFile && inFile:
		remedy = fmt.Sprintf(`The project file has changed for that app: `+
			`deploy it first with "waypoint up -app=%s"`, app)
	case hasFile:
		who += ", which is no longer in the project file,"
		remedy = `If it was renamed, end it first with "waypoint up -remove-orphans"`
	default:
		remedy = fmt.Sprintf(`Stop that one first with "waypoint scale %s=0"`, app)
	}
	return errs.New(errs.Conflict, "%s is writing to %s, and %s would write to the same files, which destroys most "+
		"databases. %s. If both are made for that, add -share-data", who, c.theirs.name, w.app(), remedy)
}
