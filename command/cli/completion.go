package cli

import (
	"context"
	"slices"
	"time"

	"github.com/posener/complete"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/projectpb"
)

// completionTimeout limits the calls of a completion: the user is typing.
const completionTimeout = time.Second

// Completer completes with names that only the project file or the cluster knows. The
// adapter gives it the environment.
type Completer func(ctx context.Context, env *Env) []string

// Predict makes a namesFunc a complete.Predictor, as which flags store it.
func (Completer) Predict(complete.Args) []string { return nil }

// FromCluster returns a function that completes with records of the selected project, or
// of all projects. Without a cluster there are none.
func (f *Flags) FromCluster(list func(ctx context.Context, cc Conn, ref *apppb.Ref) []string) Completer {
	return func(ctx context.Context, env *Env) []string {
		where := f.scope
		if where == nil {
			where = &Scope{}
		}
		ref, err := where.Filter(env)
		if err != nil || f.conn == nil {
			return nil
		}
		var names []string
		_ = f.conn.Run(ctx, env, func(ctx context.Context, cc Conn) error {
			names = list(ctx, cc, ref)
			return nil
		})
		return names
	}
}

// namesOrDirs completes with names or with directories.
type namesOrDirs struct{ Completer }

// CompleteProjects completes the names of projects.
func CompleteProjects(f *Flags) Completer {
	return func(ctx context.Context, env *Env) []string {
		var names []string
		if f.conn == nil {
			return nil
		}
		_ = f.conn.Run(ctx, env, func(ctx context.Context, cc Conn) error {
			reply, err := projectpb.NewProjectServiceClient(cc).ListProjects(ctx, &projectpb.ListProjectsRequest{})
			for _, p := range reply.GetProjects() {
				names = append(names, p.GetName())
			}
			return err
		})
		return names
	}
}

// WorkspaceNames completes the names of workspaces.
func WorkspaceNames(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
	reply, err := projectpb.NewProjectServiceClient(cc).ListWorkspaces(ctx, &projectpb.ListWorkspacesRequest{Project: ref.GetProject()})
	if err != nil {
		return nil
	}
	var names []string
	for _, w := range reply.GetWorkspaces() {
		names = append(names, w.GetName())
	}
	return names
}

// CompleteApps completes the names of apps: those in the project file and those that still run, or without a file all that the cluster knows.
func CompleteApps(f *Flags) Completer {
	registered := f.FromCluster(func(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
		reply, err := projectpb.NewProjectServiceClient(cc).GetProject(ctx, &projectpb.GetProjectRequest{Name: ref.GetProject()})
		if err != nil {
			return nil
		}
		return AppNames(reply.GetProject())
	})
	return func(ctx context.Context, env *Env) []string {
		if sel, err := f.scope.Find(env); err == nil && sel.File != nil {
			orphans := slices.DeleteFunc(f.FromCluster(deployedApps)(ctx, env), sel.File.Has)
			return slices.Concat(sel.File.Apps, orphans)
		}
		return registered(ctx, env)
	}
}

// deployedApps completes the names of apps that have deployments.
func deployedApps(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
	reply, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: ref})
	if err != nil {
		return nil
	}
	var names []string
	for _, status := range reply.GetApps() {
		if name := status.GetApp().GetApp(); status.GetDeployment() != nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
