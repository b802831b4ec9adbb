package fsm

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxRestore is the size in bytes up to which changes go into one command.
const maxRestore = 384 << 10

// The actions of a clusterpb.RestoreChange.
const (
	added   = "add"
	changed = "change"
	deleted = "delete"
)

// RestorePlan holds the changes that set the configuration of a cluster back to that in a snapshot.
type RestorePlan struct {
	Changes  []*clusterpb.RestoreChange
	Commands []*commandpb.Restore // a single command, unless the changes are too large for one

	now  *state.Tx // the current state
	then *state.Tx // the state in the snapshot
	size int       // size of the last command, in bytes
	err  error     // set if the snapshot refers to an object that it lacks
}

// PlanRestore compares the state of a cluster with an earlier one. The plan is about what
// users have configured. It leaves alone
//
//   - what describes the world outside: members, machines with their settings, tokens, jobs, deployments,
//     and all that is connected, because a snapshot cannot undo these;
//   - projects, apps and workspaces that are newer, with their configuration, because they may be running;
//   - previews and destroyed forks, because what came back of them would look like a workspace that a user has made.
//
// The error is of kind Invalid if the snapshot refers to objects that are not in it.
func PlanRestore(now, then *state.Tx) (*RestorePlan, error) {
	p := &RestorePlan{now: now, then: then}
	p.projects()
	p.hostnames()
	p.variables()
	p.generatedSecrets()
	p.certificates()
	p.operations()
	return p, p.err
}

// add lists a change for the user, and adds the part of a command that makes the change.
func (p *RestorePlan) add(
	action, kind, name string, app *apppb.Ref, part *commandpb.Restore,
) *clusterpb.RestoreChange {
	if p.isLeftAlone(app) {
		return &clusterpb.RestoreChange{}
	}
	p.addPart(part)
	if action != deleted && !p.inSnapshot(app.GetProject(), app.GetApp(), "") {
		p.err = errs.New(errs.Invalid, "%s %q belongs to app %q of project %q, which is not in the snapshot",
			kind, name, app.GetApp(), app.GetProject())
	}
	change := &clusterpb.RestoreChange{Action: action, Kind: kind, Name: name, App: app}
	p.Changes = append(p.Changes, change)
	return change
}

// isLeftAlone reports whether the workspace of an app is or was a preview, or a fork that only one of the states has.
func (p *RestorePlan) isLeftAlone(app *apppb.Ref) bool {
	project, workspace := app.GetProject(), app.GetWorkspace()
	now, then := p.now.Fork(project, workspace), p.then.Fork(project, workspace)
	isSameFork := proto.Equal(now.GetCreatedAt(), then.GetCreatedAt())
	return !isSameFork || p.now.Preview(project, workspace) != nil || p.then.Preview(project, workspace) != nil
}

// addPart adds a part to the last command, or to a new command if the last one would become too large.
func (p *RestorePlan) addPart(part *commandpb.Restore) {
	size := proto.Size(part)
	if len(p.Commands) == 0 || p.size+size > maxRestore {
		p.Commands = append(p.Commands, &commandpb.Restore{})
		p.size = 0
	}
	shareLists(p.Commands[len(p.Commands)-1], part)
	p.size += size
}

// shareLists merges one command into another. Unlike proto.Merge, it does not copy the rows, which may be large.
func shareLists(to, from *commandpb.Restore) {
	from.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if !field.IsList() {
			to.ProtoReflect().Set(field, value)
			return true
		}
		all := to.ProtoReflect().Mutable(field).List()
		for n := range value.List().Len() {
			all.Append(value.List().Get(n))
		}
		return true
	})
}

// action says what happens to an object that is in the snapshot.
func action(existsNow bool) string {
	if existsNow {
		return changed
	}
	return added
}

// inSnapshot reports whether the snapshot has the project, the app and the workspace. It ignores
// empty names.
func (p *RestorePlan) inSnapshot(project, app, workspace string) bool {
	if project != "" {
		row := p.then.Project(project)
		if row == nil || app != "" && !hasApp(row, app) {
			return false
		}
	}
	if workspace == "" {
		return true
	}
	return slices.ContainsFunc(p.then.Workspaces(project), func(w *projectpb.Workspace) bool {
		return w.GetName() == workspace
	})
}

func (p *RestorePlan) projects() {
	for _, saved := range p.then.Projects() {
		old := p.now.Project(saved.GetName())
		row := restoredProject(saved, old)
		if old != nil && proto.Equal(row, old) {
			continue
		}
		part := &commandpb.Restore{Projects: []*projectpb.Project{saved}}
		change := p.add(action(old != nil), "project", saved.GetName(), nil, part)
		if old == nil {
			continue
		}
		change.Detail = differences(row, old)
		name := saved.GetName()
		destroyedSince := p.now.Predecessor(name).NextGeneration() > p.then.Predecessor(name).NextGeneration()
		if destroyedSince && !proto.Equal(old.GetCreatedAt(), saved.GetCreatedAt()) {
			change.Detail += " (from a destroyed project of this name)"
		}
	}
}

// differences lists the parts in which two versions of a project differ.
func differences(a, b *projectpb.Project) string {
	var parts []string
	sameVariable := func(a, b *projectpb.Variable) bool { return proto.Equal(a, b) }
	if !slices.EqualFunc(a.GetVariables(), b.GetVariables(), sameVariable) {
		parts = append(parts, "variables of the project file")
	}
	if !slices.EqualFunc(a.GetPreviewVariables(), b.GetPreviewVariables(), sameVariable) {
		parts = append(parts, "variables for previews")
	}
	if !proto.Equal(a.GetSource(), b.GetSource()) {
		parts = append(parts, "repository")
	}
	if !proto.Equal(a.GetFiles(), b.GetFiles()) || !proto.Equal(a.GetAddedFiles(), b.GetAddedFiles()) {
		parts = append(parts, "stored files")
	}
	if !slices.EqualFunc(a.GetApps(), b.GetApps(), func(a, b *projectpb.App) bool { return proto.Equal(a, b) }) {
		parts = append(parts, "config policies")
	}
	return strings.Join(parts, ", ")
}

// hostnames compares the domains of users and the settings of the URL service. The names that
// the cluster assigns come with deployments.
func (p *RestorePlan) hostnames() {
	for _, h := range p.now.Hostnames(nil) {
		app := h.GetApp()
		newDomain := !state.IsLabel(h.GetName()) && p.then.Hostname(h.GetName()) == nil
		if newDomain && p.inSnapshot(app.GetProject(), app.GetApp(), app.GetWorkspace()) {
			p.add(deleted, "domain", h.GetName(), app, &commandpb.Restore{DeleteHostnames: []string{h.GetName()}})
		}
	}
	settings := normalizeSettings(p.then.URLSettings())
	if !proto.Equal(settings, normalizeSettings(p.now.URLSettings())) {
		p.add(changed, "URL settings", "", nil, &commandpb.Restore{UrlSettings: settings})
	}
	for _, h := range p.then.Hostnames(nil) {
		old := p.now.Hostname(h.GetName())
		if !state.IsLabel(h.GetName()) && (old == nil || !leadsTheSameWay(old, h)) {
			part := &commandpb.Restore{Hostnames: []*hostnamepb.Hostname{h}}
			p.add(action(old != nil), "domain", h.GetName(), h.GetApp(), part)
		}
	}
}

func leadsTheSameWay(a, b *hostnamepb.Hostname) bool {
	samePath := func(a, b *hostnamepb.Path) bool {
		return a.GetPath() == b.GetPath() && a.GetApp() == b.GetApp() && a.GetPort() == b.GetPort()
	}
	return proto.Equal(a.GetApp(), b.GetApp()) &&
		a.GetPort() == b.GetPort() &&
		a.GetRedirect() == b.GetRedirect() &&
		slices.EqualFunc(a.GetPaths(), b.GetPaths(), samePath)
}

// normalizeSettings gives equal settings the same form: the fields of release 0.1 are always set, and later fields
// only if they are not empty.
func normalizeSettings(s *hostnamepb.Settings) *hostnamepb.Settings {
	all := proto.CloneOf(s)
	all.Domain = new(s.GetDomain())
	all.Off = new(s.GetOff())
	all.AcmeDirectory = new(s.GetAcmeDirectory())
	all.AcmeEmail = new(s.GetAcmeEmail())
	if all.GetPublic() == "" {
		all.Public = nil
	}
	if all.GetCaa() == "" {
		all.Caa = nil
	}
	return all
}

func (p *RestorePlan) variables() {
	for _, v := range variablesIn(p.now) {
		s := v.GetScope()
		if p.then.Variable(s, v.GetName()) == nil && p.inSnapshot(s.GetProject(), s.GetApp(), s.GetWorkspace()) {
			p.variable(deleted, &configpb.Change{Scope: s, Name: v.GetName(), Delete: true})
		}
	}
	for _, v := range variablesIn(p.then) {
		old := p.now.Variable(v.GetScope(), v.GetName())
		if old == nil || !isSameSetting(old, v) {
			change := &configpb.Change{Scope: v.GetScope(), Name: v.GetName(), Sealed: v.GetSealed(), File: v.GetFile()}
			change.Previews = v.GetPreviews()
			p.variable(action(old != nil), change)
		}
	}
}

func (p *RestorePlan) variable(action string, change *configpb.Change) {
	s := change.GetScope()
	app := &apppb.Ref{Project: s.GetProject(), App: s.GetApp(), Workspace: s.GetWorkspace()}
	p.add(action, "variable", change.GetName(), app, &commandpb.Restore{Variables: []*configpb.Change{change}})
}

// variablesIn lists all variables that users have set.
func variablesIn(tx *state.Tx) []*configpb.Variable {
	all := tx.ProjectVariables("")
	for _, project := range tx.Projects() {
		all = append(all, tx.ProjectVariables(project.GetName())...)
	}
	return slices.DeleteFunc(all, func(v *configpb.Variable) bool { return v.GetScope().GetDeployment() != "" })
}

// certificates brings back the certificates that users had added, unless they have expired.
func (p *RestorePlan) certificates() {
	for _, c := range p.then.Certificates() {
		valid := c.GetNotAfter().AsTime().After(p.now.Meta().Time)
		if !c.GetOrdered() && p.now.Certificate(c.GetName()) == nil && valid {
			part := &commandpb.Restore{Certificates: []*hostnamepb.Certificate{c}}
			p.add(added, "certificate", c.GetName(), nil, part)
		}
	}
}

// operations brings back the builds of deleted projects, so that they can be deployed again,
// and the counters, so that no number is used twice.
func (p *RestorePlan) operations() {
	builds := map[string]int{} // by project
	for _, b := range p.then.Builds(nil, 0) {
		project := b.GetApp().GetProject()
		hasEnded := b.GetStatus() != deploymentpb.Status_STATUS_RUNNING
		if p.now.Project(project) == nil && hasEnded && !p.isLeftAlone(b.GetApp()) {
			builds[project]++
			p.addPart(&commandpb.Restore{Builds: []*deploymentpb.Build{b}})
		}
	}
	for _, a := range p.then.Artifacts(nil, 0) {
		if p.now.Project(a.GetApp().GetProject()) == nil && !p.isLeftAlone(a.GetApp()) {
			p.addPart(&commandpb.Restore{Artifacts: []*deploymentpb.Artifact{a}})
		}
	}
	for _, change := range p.Changes {
		if change.GetKind() != "project" || change.GetAction() != added {
			continue
		}
		for _, c := range p.then.ProjectCounters(change.GetName()) {
			if !p.isLeftAlone(c.GetApp()) {
				p.addPart(&commandpb.Restore{Counters: []*commandpb.Counters{c}})
			}
		}
		if n := builds[change.GetName()]; n > 0 {
			change.Detail = fmt.Sprintf("builds: %d", n)
		}
	}
}
