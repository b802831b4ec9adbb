package command

import (
	"context"
	"fmt"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/runner/projectfile"
)

// warnOverridden says which apps do not use variables that were just set for their whole project, because their
// project file sets them too. The variables are set in any case, so errors do not matter.
func warnOverridden(ctx context.Context, env *cli.Env, cc cli.Conn, set []*configpb.Variable) {
	if len(set) == 0 {
		return
	}
	scope, names := set[0].GetScope(), map[string]bool{} // all have the same
	if scope.GetProject() == "" || scope.GetApp() != "" {
		return // there may be many apps, or the value overrides the file's
	}
	for _, v := range set {
		names[v.GetName()] = true
	}
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{
		App: &apppb.Ref{Project: scope.GetProject(), Workspace: scope.GetWorkspace()},
	})
	if err != nil {
		return
	}
	for _, a := range status.GetApps() {
		app := a.GetApp()
		used, err := configpb.NewConfigClient(cc).ListNames(ctx, &configpb.GetRequest{
			Effective: true, Scope: &configpb.Scope{Project: app.GetProject(), App: app.GetApp(), Workspace: app.GetWorkspace()},
		})
		if err != nil {
			return
		}
		for _, v := range used.GetVariables() {
			if names[v.GetName()] && v.GetScope().GetDeployment() != "" {
				fmt.Fprintf(env.Stderr, "%s keeps its own %s, from its %s. To replace that too, add -app=%s.\n", output.AppPath(app), v.GetName(), projectfile.FileName, app.GetApp())
			}
		}
	}
}
