package runner

import (
	"fmt"
	"slices"

	"waypoint/api/configpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

// maxWithheld bounds the names of configuration variables in an assignment. They are only for a message.
const maxWithheld = 50

// addVariables adds the values that the project has for the variables of its file. A preview gets only those that are
// meant for previews, and the names of the others. A job with OnlyMarkedValues gets the marked ones.
func (r *Registry) addVariables(assign *runnerpb.Assign, tx *state.Tx) error {
	project := tx.Project(assign.GetJob().GetSpec().GetProject())
	add := func(list []*projectpb.Variable, aad func(project, name string) []byte) error {
		for _, v := range list {
			value, err := r.cfg.Open(v.GetSealed(), aad(project.GetName(), v.GetName()))
			if err != nil {
				return fmt.Errorf("decrypt the project's variable %s: %w", v.GetName(), err)
			}
			assign.ProjectVariables[v.GetName()] = string(value)
		}
		return nil
	}
	known := assign.GetRegistration()
	if known.GetPreview() != nil {
		if err := add(project.GetPreviewVariables(), state.PreviewVariableAAD); err != nil {
			return err
		}
	} else if !known.GetOnlyMarkedValues() {
		return add(project.GetVariables(), state.ProjectVariableAAD)
	}
	var marked []*projectpb.Variable
	for _, v := range project.GetVariables() {
		_, hasOwn := assign.ProjectVariables[v.GetName()]
		switch {
		case hasOwn:
		case v.GetPreviews():
			marked = append(marked, v)
		default:
			known.WithheldVariables = append(known.WithheldVariables, v.GetName())
		}
	}
	return add(marked, state.ProjectVariableAAD)
}

// withheldConfig returns the sorted names of the configuration variables that any other workspace would get, and for
// which this one has no value if it gets only the marked ones.
func withheldConfig(tx *state.Tx, project, workspace string) []string {
	var names []string
	hasValue := map[string]bool{}
	for _, v := range tx.ConfigVariablesWithin(&configpb.Scope{Project: project}) {
		if v.ReachesPreview(workspace) {
			hasValue[v.GetName()] = true
		} else if v.GetScope().GetWorkspace() == "" {
			names = append(names, v.GetName())
		}
	}
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return hasValue[name] })
	return names[:min(len(names), maxWithheld)]
}
