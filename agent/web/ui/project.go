package ui

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/database/inapp"
)

// projectPage shows the parts of a project in one workspace, and lists its workspaces.
type projectPage struct {
	Project    *projectpb.Project
	Ref        *apppb.Ref // the project and the chosen workspace
	Diagram    *diagram   // nil if the workspace has nothing
	Workspaces []*workspaceParts
	Previews   *previewpb.ListResponse // may be nil
	Attention  *attention
	Images     *imageList   // nil if no image follows a tag
	Timeline   *timeline    // its newest entries; may be nil
	Consoles   []*apppb.Ref // of its databases, including those that run as apps
}

// workspaceParts is what a project has in a workspace.
type workspaceParts struct {
	Ref     *apppb.Ref
	State   state
	URL     string
	Newest  *deploymentpb.AppStatus // the app that was deployed last; may be nil
	Source  *deploymentpb.Source    // of that deployment; may be nil
	Preview *previewpb.Preview      // nil if the workspace is no preview

	apps      []*deploymentpb.AppStatus
	databases []*databasepb.Status
	volumes   []*volumepb.Volume
}

func loadProject(v *view) (any, error) {
	ref := v.app()
	project, err := projectNamed(v, ref.GetProject())
	if err != nil {
		return nil, err
	}
	page := &projectPage{Project: project, Ref: ref}
	if page.Previews, err = listPreviews(v, ref.GetProject()); err != nil {
		return nil, err
	}
	if page.Workspaces, err = loadWorkspaceParts(v, ref.GetProject(), page.Previews.GetPreviews()); err != nil {
		return nil, err
	}
	if ref.Workspace == "" && len(page.Workspaces) > 0 {
		ref.Workspace = page.Workspaces[0].Ref.GetWorkspace()
	}
	ref.Workspace = cmp.Or(ref.Workspace, v.Limit().Default(defaultWorkspace))
	v.chosenWorkspace = ref.Workspace
	for _, w := range page.Workspaces {
		parts := newDiagram(w.boxes(v.now))
		w.summarize(slices.Concat(parts.Columns...))
		if w.Preview != nil {
			w.summarizePreview()
		}
		if w.Source, err = deployedSource(v, w.Newest); err != nil {
			return nil, err
		}
		if w.Ref.GetWorkspace() == ref.Workspace && len(parts.Columns) > 0 {
			page.Diagram = parts
			page.Consoles = w.consoles()
		}
	}
	if page.Images, err = loadImages(v, ref); err != nil {
		return nil, err
	}
	if page.Timeline, err = loadNewest(v, ref); err != nil {
		return nil, err
	}
	page.Attention, err = loadAttention(v, ref)
	return page, err
}

// loadWorkspaceParts returns the default workspace first, and previews last.
func loadWorkspaceParts(v *view, project string, previews []*previewpb.Preview) ([]*workspaceParts, error) {
	filter := &apppb.Ref{Project: project}
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, &deploymentpb.StatusRequest{App: filter})
	if err != nil {
		return nil, err
	}
	databases, err := listDatabases(v, filter)
	if err != nil {
		return nil, err
	}
	volumes, err := listVolumes(v, filter)
	if err != nil {
		return nil, err
	}
	byName := map[string]*workspaceParts{}
	named := func(name string) *workspaceParts {
		if byName[name] == nil {
			byName[name] = &workspaceParts{Ref: &apppb.Ref{Project: project, Workspace: name}}
		}
		return byName[name]
	}
	for _, preview := range previews {
		named(preview.GetWorkspace()).Preview = preview
	}
	for _, app := range status.GetApps() {
		name := app.GetApp().GetWorkspace()
		if name != "" {
			w := named(name)
			w.apps = append(w.apps, app)
		}
	}
	for _, database := range databases {
		w := named(database.GetDatabase().GetApp().GetWorkspace())
		w.databases = append(w.databases, database)
	}
	for _, volume := range volumes {
		w := named(volume.GetVolume().GetWorkspace())
		w.volumes = append(w.volumes, volume)
	}
	return slices.SortedFunc(maps.Values(byName), (*workspaceParts).compare), nil
}

func (w *workspaceParts) compare(other *workspaceParts) int {
	sortName := func(ref *apppb.Ref) string {
		if ref.GetWorkspace() == defaultWorkspace {
			return ""
		}
		return ref.GetWorkspace()
	}
	return cmp.Or(
		cmp.Compare(w.Preview.GetNumber(), other.Preview.GetNumber()),
		cmp.Compare(sortName(w.Ref), sortName(other.Ref)),
	)
}

// summarize sets Newest, State and URL. The state is that of the part that is worst off, and the URL the first one.
func (w *workspaceParts) summarize(boxes []*box) {
	deployedAt := func(app *deploymentpb.AppStatus) time.Time { return app.GetDeployment().GetCreatedAt().AsTime() }
	w.State = inactive("Nothing is deployed")
	for _, app := range w.apps {
		if deployedAt(app).After(deployedAt(w.Newest)) {
			w.Newest = app
			w.State = usual("Healthy")
		}
	}
	severity := func(s state) int {
		return slices.Index([]string{busy("").Mark, warning("").Mark, failure("").Mark}, s.Mark)
	}
	for _, b := range boxes {
		w.URL = cmp.Or(w.URL, b.URL)
		if severity(b.State) > severity(w.State) {
			w.State = b.State
			w.State.Word = b.Name + ": " + b.State.Word
		}
	}
}

// consoles returns the databases whose clients a user can start.
func (w *workspaceParts) consoles() (refs []*apppb.Ref) {
	for _, s := range w.databases {
		if !isPartOfBackup(s) {
			refs = append(refs, s.GetDatabase().GetApp())
		}
	}
	for _, app := range w.apps {
		if inapp.IsServer(app) {
			refs = append(refs, app.GetApp())
		}
	}
	return refs
}

// boxes returns the parts with what they use. If an app is public, the first box is that of its visitors.
func (w *workspaceParts) boxes(now time.Time) []*box {
	var apps, data []*box
	visitors := &box{Kind: "visitors", Name: "Visitors"}
	for _, app := range w.apps {
		b := appBox(app)
		apps = append(apps, b)
		isPublished := func(p *deploymentpb.PortStatus) bool { return len(p.GetAddresses()) > 0 }
		if b.URL != "" || slices.ContainsFunc(app.GetPorts(), isPublished) {
			visitors.Uses = append(visitors.Uses, b)
		}
	}
	for _, s := range w.databases {
		if isPartOfBackup(s) {
			continue
		}
		ref := s.GetDatabase().GetApp()
		b := &box{Kind: "database", Name: ref.GetApp(), Path: partPath("database", ref), State: databaseState(s)}
		b.Badge = s.GetDatabase().GetSpec().GetEngine()
		// Every app gets the URL of a database, so any may use one that no app names.
		b.Implied = !slices.ContainsFunc(w.apps, func(app *deploymentpb.AppStatus) bool { return namesPart(app, b) })
		data = append(data, b)
	}
	for _, volume := range w.volumes {
		row := newVolumeRow(volume, now)
		b := &box{Kind: "volume", Name: volume.GetVolume().GetName(), Path: row.Path(), State: volumeState(volume)}
		b.Badge = row.Size
		data = append(data, b)
	}
	all := slices.Concat(apps, data)
	for i, app := range w.apps {
		for _, other := range all {
			mayUse := other.Implied && app.GetDeployment() != nil
			if mayUse || namesPart(app, other) {
				apps[i].Uses = append(apps[i].Uses, other)
			}
		}
	}
	if len(visitors.Uses) > 0 {
		return slices.Insert(all, 0, visitors)
	}
	return all
}

func appBox(app *deploymentpb.AppStatus) *box {
	b := &box{Kind: "app", Name: app.GetApp().GetApp(), Path: appPath(app.GetApp()), State: appState(app)}
	b.Badge = version(app.GetDeployment().GetSequence())
	if urls := app.GetUrls(); len(urls) > 0 {
		b.URL = urls[0]
	} else if machines := app.GetMachines(); len(machines) > 0 {
		b.Detail = "On " + strings.Join(machines, ", ")
	}
	return b
}

// namesPart reports whether the deployment of an app names a part of its workspace.
func namesPart(app *deploymentpb.AppStatus, part *box) bool {
	if part.Kind == "volume" {
		return slices.ContainsFunc(app.GetVolumes(), func(v *deploymentpb.Volume) bool { return v.GetName() == part.Name })
	}
	return slices.Contains(app.GetDeployment().GetUses(), part.Name)
}
