package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/runner/projectfile"
)

// overrideLook is how long a change waits for the variables that it may override.
const overrideLook = 3 * time.Second

// overrideFlag adds the flag that answers the question of confirmOverrides.
func overrideFlag(f *cli.Flags) *cli.Approval {
	approval := &cli.Approval{}
	f.Bool(&approval.Given, "auto-approve", "do not ask before overriding a value of the project file")
	f.Alias("yes", "auto-approve")
	return approval
}

func readSurroundings(
	ctx context.Context, env *cli.Env, conn *cli.Connection, scope *configpb.Scope, withValues bool,
) (now *prepare.Surroundings, err error) {
	err = conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		now, err = prepare.ReadSurroundings(ctx, cc, scope, withValues)
		if err != nil {
			return fmt.Errorf("get configuration of %s: %w", output.ConfigScope(scope), err)
		}
		return nil
	})
	return now, err
}

// confirmOverrides asks on a terminal before variables replace values of the project file, and otherwise warns.
func confirmOverrides(env *cli.Env, approval *cli.Approval, names []string) error {
	if len(names) == 0 {
		return nil
	}
	effect := output.Escape("This overrides what the project file provides: " + strings.Join(names, ", ") + ".")

	// Scripts have set such variables without being asked.
	if approval.Given || !env.Terminal.Is(env.Stdin) || env.Getenv("CI") != "" {
		fmt.Fprintf(env.Stderr, "Warning: %s To undo that, use \"waypoint config delete\".\n", effect)
		return nil
	}
	return approval.Confirm(env, effect+" Running apps get the new values at once. Set them?")
}

// confirmChanges is confirmOverrides for changes of one scope.
func confirmChanges(ctx context.Context, env *cli.Env, conn *cli.Connection, approval *cli.Approval, changes []*configpb.Change) error {
	scope := changes[0].GetScope()
	if scope.GetProject() == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, overrideLook)
	defer cancel()
	now, err := readSurroundings(ctx, env, conn, scope, false)
	if err != nil {
		return nil // The change itself reports what is wrong with the cluster.
	}

	var names []string
	for _, change := range changes {
		if now.Overrides(change.GetName()) {
			names = append(names, change.GetName())
		}
	}
	return confirmOverrides(env, approval, names)
}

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
