package state

import (
	"slices"

	"waypoint/api/configpb"
)

// MaxConfig bounds the configuration of an instance, in bytes. It is half of what an entrypoint
// accepts in one message, because a larger configuration would break its connection again and again.
const MaxConfig = 8 << 20

// ConfigSize estimates how many bytes a variable takes in a configuration. The estimate is never too low,
// because sealing adds more bytes to a value than a message needs to describe the variable.
func ConfigSize(v *configpb.Variable) int {
	return len(v.GetName()) + len(v.GetSealed()) + len(v.GetFile().GetPath()) + len(v.GetFile().GetOwner())
}

// TooLargeConfig returns a scope whose instances would get more than MaxConfig bytes of configuration, and
// the size of that configuration. It looks at global scopes and those of the project, and returns nil if all fit.
// Variables count even if a variable with a narrower scope replaces them.
func (tx *Tx) TooLargeConfig(project string) (scope *configpb.Scope, size int) {
	// No variable's row is smaller than its ConfigSize, so in a small state everything fits.
	if tx.Size() <= MaxConfig {
		return nil, 0
	}
	rows := tx.ProjectVariables("")
	if project != "" {
		rows = append(rows, tx.ProjectVariables(project)...)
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
		scopeKey := string(key{}.scope(v.GetScope()))
		if sizes[scopeKey] == 0 {
			scopes = append(scopes, v.GetScope())
		}
		sizes[scopeKey] += ConfigSize(v)
		if w := v.GetScope().GetWorkspace(); !slices.Contains(workspaces, w) {
			workspaces = append(workspaces, w)
		}
	}
	for _, s := range scopes {
		for _, workspace := range workspaces {
			if s.GetWorkspace() != "" && s.GetWorkspace() != workspace {
				continue
			}
			scope = &configpb.Scope{
				Project:    s.GetProject(),
				App:        s.GetApp(),
				Workspace:  workspace,
				Deployment: s.GetDeployment(),
			}
			size = 0
			for _, wider := range widening(scope, tx.isOfPreview(scope)) {
				size += sizes[string(key{}.scope(wider))]
			}
			if size > MaxConfig {
				return scope, size
			}
		}
	}
	return nil, 0
}
