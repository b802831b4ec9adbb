package fsm

import (
	"bytes"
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

// RestorePlan is what sets the configuration of a cluster back to that in a snapshot.
type RestorePlan struct {
	Changes  []*clusterpb.RestoreChange
	Commands []*commandpb.Restore // one, unless the changes are too large for it

	now, then *state.Tx
	size      int   // of the last command
	err       error // in the snapshot
}

// PlanRestore compares the state of a cluster with an earlier one. The plan is about what
// users have configured. It leaves alone
//
//   - what describes the world outside: members, tokens, jobs, deployments, and all that is
//     connected. A snapshot cannot undo it;
//   - projects, apps and workspaces that are newer, with their configuration: they may run.
//
// The error is of kind Invalid if the snapshot refers to objects that are not in it.
func PlanRestore(now, then *state.Tx) (*RestorePlan, error) {
	p := &RestorePlan{now: now, then: then}
	p.projects()
	p.hostnames()
	p.variables()
	p.certificates()
	p.operations()
	return p, p.err
}

// add adds a change, and its part of a command.
func (p *RestorePlan) add(action, kind, name string, app *apppb.Ref, part *commandpb.Restore) *clusterpb.RestoreChange {
	p.send(part)
	if action != deleted && !p.knew(app.GetProject(), app.GetApp(), "") {
		p.err = errs.New(errs.Invalid, "%s %q belongs to app %q of project %q, which is not in the snapshot", kind, name, app.GetApp(), app.GetProject())
	}
	change := &clusterpb.RestoreChange{Action: action, Kind: kind, Name: name, App: app}
	p.Changes = append(p.Changes, change)
	return change
}

func (p *RestorePlan) send(part *commandpb.Restore) {
	size := proto.Size(part)
	if len(p.Commands) == 0 || p.size+size > maxRestore {
		p.Commands, p.size = append(p.Commands, &commandpb.Restore{}), 0
	}
	shareLists(p.Commands[len(p.Commands)-1], part)
	p.size += size
}

// shareLists merges a command into another one. Unlike proto.Merge it does not copy the rows, which may be large.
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

// knew reports whether the snapshot has the project, the app and the workspace, as far as
// they are set.
func (p *RestorePlan) knew(project, app, workspace string) bool {
	if project != "" {
		row := p.then.Project(project)
		if row == nil || app != "" && !hasApp(row, app) {
			return false
		}
	}
	return workspace == "" || slices.ContainsFunc(p.then.Workspaces(project), func(w *projectpb.Workspace) bool { return w.GetName() == workspace })
}

func (p *RestorePlan) projects() {
	for _, saved := range p.then.Projects() {
		old := p.now.Project(saved.GetName())
		row := restored(saved, old)
		if old != nil && proto.Equal(row, old) {
			continue
		}
		change := p.add(action(old != nil), "project", saved.GetName(), nil, &commandpb.Restore{Projects: []*projectpb.Project{saved}})
		if old != nil {
			change.Detail = differences(row, old)
		}
		if old != nil && p.now.Predecessor(saved.GetName()).NextGeneration() > p.then.Predecessor(saved.GetName()).NextGeneration() &&
			!proto.Equal(old.GetCreatedAt(), saved.GetCreatedAt()) {
			change.Detail += " (from a destroyed project of this name)"
		}
	}
}

// differences lists the parts in which two versions of a project differ.
func differences(a, b *projectpb.Project) string {
	var parts []string
	if !slices.EqualFunc(a.GetVariables(), b.GetVariables(), func(a, b *projectpb.Variable) bool { return proto.Equal(a, b) }) {
		parts = append(parts, "variables of the project file")
	}
	if !proto.Equal(a.GetSource(), b.GetSource()) {
		parts = append(parts, "repository")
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
		if !state.IsLabel(h.GetName()) && p.then.Hostname(h.GetName()) == nil && p.knew(app.GetProject(), app.GetApp(), app.GetWorkspace()) {
			p.add(deleted, "domain", h.GetName(), app, &commandpb.Restore{DeleteHostnames: []string{h.GetName()}})
		}
	}
	if settings := explicit(p.then.URLSettings()); !proto.Equal(settings, explicit(p.now.URLSettings())) {
		p.add(changed, "URL settings", "", nil, &commandpb.Restore{UrlSettings: settings})
	}
	for _, h := range p.then.Hostnames(nil) {
		old := p.now.Hostname(h.GetName())
		if !state.IsLabel(h.GetName()) && (old == nil || !leadsTheSameWay(old, h)) {
			p.add(action(old != nil), "domain", h.GetName(), h.GetApp(), &commandpb.Restore{Hostnames: []*hostnamepb.Hostname{h}})
		}
	}
}

func leadsTheSameWay(a, b *hostnamepb.Hostname) bool {
	samePath := func(a, b *hostnamepb.Path) bool { return a.GetPath() == b.GetPath() && a.GetApp() == b.GetApp() }
	return proto.Equal(a.GetApp(), b.GetApp()) && a.GetRedirect() == b.GetRedirect() && slices.EqualFunc(a.GetPaths(), b.GetPaths(), samePath)
}

// explicit gives equal settings the same form: the fields of release 0.1 are set, and later ones only if they are not empty.
func explicit(s *hostnamepb.Settings) *hostnamepb.Settings {
	all := proto.CloneOf(s)
	all.Domain, all.Off, all.AcmeDirectory, all.AcmeEmail = new(s.GetDomain()), new(s.GetOff()), new(s.GetAcmeDirectory()), new(s.GetAcmeEmail())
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
		if p.then.Variable(s, v.GetName()) == nil && p.knew(s.GetProject(), s.GetApp(), s.GetWorkspace()) {
			p.variable(deleted, &configpb.Change{Scope: s, Name: v.GetName(), Delete: true})
		}
	}
	for _, v := range variablesIn(p.then) {
		old := p.now.Variable(v.GetScope(), v.GetName())
		if old == nil || !bytes.Equal(old.GetSealed(), v.GetSealed()) || !proto.Equal(old.GetFile(), v.GetFile()) {
			p.variable(action(old != nil), &configpb.Change{Scope: v.GetScope(), Name: v.GetName(), Sealed: v.GetSealed(), File: v.GetFile()})
		}
	}
}

func (p *RestorePlan) variable(action string, change *configpb.Change) {
	s := change.GetScope()
	p.add(action, "variable", change.GetName(), &apppb.Ref{Project: s.GetProject(), App: s.GetApp(), Workspace: s.GetWorkspace()},
		&commandpb.Restore{Variables: []*configpb.Change{change}})
}

// variablesIn lists all variables that users have set.
func variablesIn(tx *state.Tx) []*configpb.Variable {
	all := tx.ProjectVariables("")
	for _, project := range tx.Projects() {
		all = append(all, tx.ProjectVariables(project.GetName())...)
	}
	return slices.DeleteFunc(all, func(v *configpb.Variable) bool { return v.GetScope().GetDeployment() != "" })
}

// certificates brings back those that users had added, while they are valid.
func (p *RestorePlan) certificates() {
	for _, c := range p.then.Certificates() {
		if !c.GetOrdered() && p.now.Certificate(c.GetName()) == nil && c.GetNotAfter().AsTime().After(p.now.Meta().Time) {
			p.add(added, "certificate", c.GetName(), nil, &commandpb.Restore{Certificates: []*hostnamepb.Certificate{c}})
		}
	}
}

// operations brings back the builds of deleted projects, so that they can be deployed again,
// and the counters, so that no number is used twice.
func (p *RestorePlan) operations() {
	builds := map[string]int{} // by project
	for _, b := range p.then.Builds(nil, 0) {
		if project := b.GetApp().GetProject(); p.now.Project(project) == nil && b.GetStatus() != deploymentpb.Status_STATUS_RUNNING {
			builds[project]++
			p.send(&commandpb.Restore{Builds: []*deploymentpb.Build{b}})
		}
	}
	for _, a := range p.then.Artifacts(nil, 0) {
		if p.now.Project(a.GetApp().GetProject()) == nil {
			p.send(&commandpb.Restore{Artifacts: []*deploymentpb.Artifact{a}})
		}
	}
	for _, change := range p.Changes {
		if change.GetKind() != "project" || change.GetAction() != added {
			continue
		}
		for _, c := range p.then.ProjectCounters(change.GetName()) {
			p.send(&commandpb.Restore{Counters: []*commandpb.Counters{c}})
		}
		if n := builds[change.GetName()]; n > 0 {
			change.Detail = fmt.Sprintf("builds: %d", n)
		}
	}
}
