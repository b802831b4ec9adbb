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
	scope := set[0].GetScope() // One command sets all of its variables in the same scope.
	if scope.GetProject() == "" || scope.GetApp() != "" {
		// A global variable may concern too many apps to check, and the variable of an app overrides the project file.
		return
	}
	names := map[string]bool{}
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
		appScope := &configpb.Scope{Project: app.GetProject(), App: app.GetApp(), Workspace: app.GetWorkspace()}
		used, err := configpb.NewConfigClient(cc).ListNames(ctx, &configpb.GetRequest{Effective: true, Scope: appScope})
		if err != nil {
			return
		}
		for _, v := range used.GetVariables() {
			fromProjectFile := v.GetScope().GetDeployment() != ""
			if names[v.GetName()] && fromProjectFile {
				fmt.Fprintf(env.Stderr, "%s keeps its own %s, from its %s. To replace that too, add -app=%s.\n",
					output.AppPath(app), v.GetName(), projectfile.FileName, app.GetApp())
			}
		}
	}
}
