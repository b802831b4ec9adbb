package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
)

// The data of a destroyed workspace is of no use without the secrets that its apps had. So its last saved checkpoint
// keeps them, together with its variables and hostnames.

// lastSaved returns the newest saved checkpoint of a workspace, or nil.
func lastSaved(o *op, project, workspace string) *checkpointpb.Checkpoint {
	for _, c := range slices.Backward(o.Checkpoints(project, workspace)) {
		if c.GetSavedAt() != nil {
			return c
		}
	}
	return nil
}

// keepSettings is called before a workspace is destroyed. A checkpoint that has settings is of an earlier workspace of
// that name, and keeps those.
func keepSettings(o *op, project, workspace string) {
	c := proto.CloneOf(lastSaved(o, project, workspace))
	if c == nil || c.GetSettings() != nil {
		return
	}
	isOfDeployment := func(v *configpb.Variable) bool { return v.GetScope().GetDeployment() != "" }
	secrets, _ := o.GeneratedSecrets(project, workspace)
	variables := slices.Concat(o.WorkspaceVariables(project, ""), o.WorkspaceVariables(project, workspace))
	c.Settings = &checkpointpb.Settings{
		Variables:        slices.DeleteFunc(variables, isOfDeployment),
		Secrets:          secrets,
		Hostnames:        o.Hostnames(&apppb.Ref{Project: project, Workspace: workspace}),
		ProjectVariables: o.Project(project).GetVariables(),
		Branches:         o.Project(project).BranchesOf(workspace),
	}
	state.Put(o.WriteTx, c)
}

// returnSettings gives a workspace that was destroyed after a checkpoint the settings that it lacks. Those for all
// workspaces return only if the project was destroyed too.
func returnSettings(o *op, c *checkpointpb.Checkpoint, workspace string) error {
	settings := o.KeptSettings(c)
	if settings == nil || workspace != c.GetWorkspace() {
		return nil
	}
	project := proto.CloneOf(o.Project(c.GetProject()))
	generation := o.Predecessor(c.GetProject()).NextGeneration()
	withShared := c.GetProjectGeneration() != generation && !o.caller.isLimited()
	for _, v := range settings.GetProjectVariables() {
		hasName := func(own *projectpb.Variable) bool { return own.GetName() == v.GetName() }
		if withShared && !slices.ContainsFunc(project.GetVariables(), hasName) {
			project.Variables = withVariables(o, project.Variables, []*projectpb.Variable{v}, nil)
		}
	}
	state.Put(o.WriteTx, project)

	for _, kept := range settings.GetSecrets() {
		returnSecret(o, kept)
	}
	for _, h := range settings.GetHostnames() {
		if o.Hostname(h.GetName()) == nil && hasApp(project, h.GetApp().GetApp()) {
			row := proto.CloneOf(h)
			row.Paths = slices.DeleteFunc(row.Paths, func(p *hostnamepb.Path) bool { return !hasApp(project, p.GetApp()) })
			state.Put(o.WriteTx, row)
		}
	}
	var changes []*configpb.Change
	for _, v := range settings.GetVariables() {
		scope := v.GetScope()
		isWanted := (withShared || scope.GetWorkspace() != "") && checkScope(o, scope) == nil
		if isWanted && o.Variable(scope, v.GetName()) == nil {
			changes = append(changes, &configpb.Change{
				Scope: scope, Name: v.GetName(), Sealed: v.GetSealed(), File: v.GetFile(), Previews: v.GetPreviews(),
			})
		}
	}
	_, err := configSet(o, &commandpb.ConfigSet{Changes: changes})
	return err
}

// returnSecret makes the kept value of a generated secret its current one, unless it has returned before. A value that
// was generated since then stays among the earlier ones.
func returnSecret(o *op, kept *projectpb.GeneratedSecret) {
	row := o.secretToChange(kept.GetProject(), kept.GetWorkspace(), kept.GetName())
	value := proto.CloneOf(kept.Current())
	isKept := func(v *projectpb.SecretValue) bool { return proto.Equal(v.GetCreatedAt(), value.GetCreatedAt()) }
	switch {
	case value == nil || slices.ContainsFunc(row.GetValues(), isKept):
		return
	case row.Current() == nil:
		row.Values = kept.GetValues()
	default:
		value.Number = row.Current().GetNumber() + 1
		row.Values = append(row.Values, value)
	}
	putGeneratedSecret(o, row)
}
