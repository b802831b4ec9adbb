package state

import (
	"slices"

	"waypoint/api/configpb"
)

// MaxConfig bounds the configuration of an instance, in bytes. It is half of what an entrypoint
// accepts in one message: a larger one would break its connection again and again.
const MaxConfig = 8 << 20

// ConfigSize returns how many bytes of a configuration a variable takes, about. It is never too low: a
// sealed value is longer than the value, by more than what a message needs for a variable.
func ConfigSize(v *configpb.Variable) int {
	return len(v.GetName()) + len(v.GetSealed()) + len(v.GetFile().GetPath()) + len(v.GetFile().GetOwner())
}

// TooLargeConfig returns a scope of a project, or of no project, whose instances would get more than MaxConfig
// bytes of configuration, and how many; nil if there is none. Variables that a narrower one replaces count too.
func (q configQueries) TooLargeConfig(project string) (scope *configpb.Scope, size int) {
	if q.Size() <= MaxConfig { // of all rows, and none is smaller than its ConfigSize
		return nil, 0
	}
	rows := q.ProjectVariables("")
	if project != "" {
		rows = append(rows, q.ProjectVariables(project)...)
	}
	total := 0
	for _, v := range rows {
		total += ConfigSize(v)
	}
	if total <= MaxConfig {
		return nil, 0
	}
	sizes := map[string]int{} // by scope
	var scopes []*configpb.Scope
	workspaces := []string{""}
	for _, v := range rows {
		at := string(key{}.scope(v.GetScope()))
		if sizes[at] == 0 {
			scopes = append(scopes, v.GetScope())
		}
		sizes[at] += ConfigSize(v)
		if w := v.GetScope().GetWorkspace(); !slices.Contains(workspaces, w) {
			workspaces = append(workspaces, w)
		}
	}
	for _, s := range scopes {
		for _, workspace := range workspaces {
			if s.GetWorkspace() != "" && s.GetWorkspace() != workspace {
				continue
			}
			scope = &configpb.Scope{Project: s.GetProject(), App: s.GetApp(), Workspace: workspace, Deployment: s.GetDeployment()}
			size = 0
			for _, wider := range widening(scope) {
				size += sizes[string(key{}.scope(wider))]
			}
			if size > MaxConfig {
				return scope, size
			}
		}
	}
	return nil, 0
}
