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

// Completer returns names for shell completion that only the project file or the cluster knows.
type Completer func(ctx context.Context, env *Env) []string

// Predict returns nothing. It only lets a Completer be passed as the complete.Predictor of a flag; the adapter
// replaces it by a predictor that has the context and the Env.
func (Completer) Predict(complete.Args) []string { return nil }

// FromCluster returns a Completer that connects to the cluster and calls list. The ref is the selected project, or
// matches all projects. If the cluster cannot be reached, the Completer returns no names.
func (f *Flags) FromCluster(list func(ctx context.Context, cc Conn, ref *apppb.Ref) []string) Completer {
	return func(ctx context.Context, env *Env) []string {
		scope := f.scope
		if scope == nil {
			scope = &Scope{}
		}
		ref, err := scope.Filter(env)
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

// CompleteWorkspaces completes the names of the workspaces of all projects.
func CompleteWorkspaces(f *Flags) Completer {
	return func(ctx context.Context, env *Env) (names []string) {
		_ = f.conn.Run(ctx, env, func(ctx context.Context, cc Conn) error {
			names = WorkspaceNames(ctx, cc, nil)
			return nil
		})
		return names
	}
}

// WorkspaceNames lists the names of workspaces, for Flags.FromCluster.
func WorkspaceNames(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
	request := &projectpb.ListWorkspacesRequest{Project: ref.GetProject()}
	reply, err := projectpb.NewProjectServiceClient(cc).ListWorkspaces(ctx, request)
	if err != nil {
		return nil
	}
	var names []string
	for _, w := range reply.GetWorkspaces() {
		names = append(names, w.GetName())
	}
	return names
}

// CompleteApps completes the names of apps: the apps in the project file, and apps that still run although the file
// no longer has them. Without a project file it offers all apps that the cluster knows.
func CompleteApps(f *Flags) Completer {
	registered := f.FromCluster(func(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
		request := &projectpb.GetProjectRequest{Name: ref.GetProject()}
		reply, err := projectpb.NewProjectServiceClient(cc).GetProject(ctx, request)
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

// deployedApps lists the names of apps that have deployments, for Flags.FromCluster.
func deployedApps(ctx context.Context, cc Conn, ref *apppb.Ref) []string {
	reply, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: ref})
	if err != nil {
		return nil
	}
	var names []string
	for _, status := range reply.GetApps() {
		name := status.GetApp().GetApp()
		if status.GetDeployment() != nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
