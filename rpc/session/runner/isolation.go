package runner

import (
	"maps"
	"slices"

	"waypoint/api/configpb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
)

// isolation tells the job of a fork or a preview how its workspace relates to the others. It returns nil for other
// workspaces, and for those that were made under earlier rules, on which their data may depend.
func isolation(tx *state.Tx, project, workspace string) *runnerpb.Isolation {
	preview, fork := tx.Preview(project, workspace), tx.Fork(project, workspace)
	if !preview.GetIsolated() && !fork.GetIsolated() {
		return nil
	}
	known := &runnerpb.Isolation{SharedConfig: sharedConfig(tx, project, workspace)}
	// Forks can form a cycle, because a destroyed source can be made again from its own fork.
	from := fork.GetFrom()
	for from != "" && from != workspace && !slices.Contains(known.Sources, from) {
		known.Sources = slices.Insert(known.Sources, 0, from)
		from = tx.Fork(project, from).GetFrom()
	}
	if fork != nil {
		known.SourceVariables = givenVariables(tx, project, fork.GetFrom())
	}
	if preview != nil {
		known.WithheldConfig = unreplacedConfig(tx, project, workspace)
	}
	return known
}

// sharedConfig returns the first names of the variables for all workspaces that are in effect in a workspace.
func sharedConfig(tx *state.Tx, project, workspace string) (names []string) {
	for _, v := range tx.ConfigVariablesWithin(&configpb.Scope{Project: project, Workspace: workspace}) {
		if v.GetScope().GetWorkspace() == "" && inPlaceOf(tx, v, project, workspace) == v {
			names = append(names, v.GetName())
		}
	}
	names = slices.Compact(names)
	return names[:min(len(names), maxWithheld)]
}

// unreplacedConfig returns "APP/NAME" for each variable for all workspaces in whose place a preview has no value.
func unreplacedConfig(tx *state.Tx, project, workspace string) (list []string) {
	for _, v := range slices.Concat(tx.WorkspaceVariables("", ""), tx.WorkspaceVariables(project, "")) {
		own := inPlaceOf(tx, v, project, workspace)
		// A value for the project cannot replace one for an app, because the config block comes between them.
		if own == nil || own.GetScope().GetApp() != v.GetScope().GetApp() {
			list = append(list, v.GetScope().GetApp()+"/"+v.GetName())
		}
	}
	return list
}

// inPlaceOf returns the variable that a workspace has for the name and the app of another variable, or nil.
func inPlaceOf(tx *state.Tx, v *configpb.Variable, project, workspace string) *configpb.Variable {
	scope := &configpb.Scope{Project: project, App: v.GetScope().GetApp(), Workspace: workspace}
	applying := tx.ConfigVariablesNamed(scope, false, v.GetName())
	if len(applying) == 0 {
		return nil
	}
	return applying[len(applying)-1]
}

// givenVariables returns the sorted names of the variables that came with the jobs whose deployments serve in a
// workspace, as far as the cluster still has these jobs.
func givenVariables(tx *state.Tx, project, workspace string) (names []string) {
	for _, counters := range tx.WorkspaceCounters(project, workspace) {
		job := tx.Job(tx.ServingDeployment(counters.GetApp()).GetFence().GetJobId())
		names = slices.AppendSeq(names, maps.Keys(job.GetSpec().GetSealedVariables()))
	}
	slices.Sort(names)
	return slices.Compact(names)
}
