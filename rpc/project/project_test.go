package project_test

import (
	"strings"
	"testing"

	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func start(t *testing.T) projectpb.ProjectServiceClient {
	f := rpctest.New(t)
	server := f.Serve(project.New(project.Config{State: f.State(), Sealer: f.Keyring}))
	return projectpb.NewProjectServiceClient(server.Dial(f.User))
}

func TestProjectGrowsByItsApps(t *testing.T) {
	client, ctx := start(t), t.Context()
	first, err := client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Apps: []string{"web", "api", "web"}})
	if err != nil || len(first.GetProject().GetApps()) != 2 || first.GetProject().GetVersion() != 1 {
		t.Fatalf("first: %v %v", first, err)
	}
	second, err := client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Apps: []string{"jobs"}})
	if err != nil || len(second.GetProject().GetApps()) != 3 {
		t.Fatalf("second: %v %v", second, err)
	}
	got, err := client.GetProject(ctx, &projectpb.GetProjectRequest{Name: "shop"})
	if err != nil || got.GetProject().GetVersion() != second.GetProject().GetVersion() {
		t.Fatalf("get: %v %v", got, err)
	}
	list, err := client.ListProjects(ctx, &projectpb.ListProjectsRequest{})
	if err != nil || len(list.GetProjects()) != 1 {
		t.Fatalf("list: %v %v", list, err)
	}
	if _, err := client.DestroyProject(ctx, &projectpb.DestroyProjectRequest{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	_, err = client.GetProject(ctx, &projectpb.GetProjectRequest{Name: "shop"})
	rpctest.WantError(t, err, errs.NotFound, "project list")
}

func TestBadNamesAreRefused(t *testing.T) {
	client, ctx := start(t), t.Context()
	for _, name := range []string{"", ".x", "-x", "a/b", "a b", "ä", strings.Repeat("a", 65), "a\n"} {
		_, err := client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: name})
		rpctest.WantError(t, err, errs.Invalid, "project name")
		_, err = client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Apps: []string{name}})
		rpctest.WantError(t, err, errs.Invalid, "app name")
		_, err = client.GetProject(ctx, &projectpb.GetProjectRequest{Name: name})
		rpctest.WantError(t, err, errs.Invalid, "project name")
		_, err = client.DestroyProject(ctx, &projectpb.DestroyProjectRequest{Name: name})
		rpctest.WantError(t, err, errs.Invalid, "project name")
	}
	_, err := client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Apps: make([]string, 300)})
	rpctest.WantError(t, err, errs.Exhausted, "256")
}

func TestMissingProjectsAreNamed(t *testing.T) {
	client, ctx := start(t), t.Context()
	_, err := client.DestroyProject(ctx, &projectpb.DestroyProjectRequest{Name: "shop"})
	rpctest.WantError(t, err, errs.NotFound, "shop")
	_, err = client.ListWorkspaces(ctx, &projectpb.ListWorkspacesRequest{Project: "shop"})
	rpctest.WantError(t, err, errs.NotFound, "shop")
	if list, err := client.ListWorkspaces(ctx, &projectpb.ListWorkspacesRequest{}); err != nil || len(list.GetWorkspaces()) != 0 {
		t.Errorf("workspaces of nothing: %v %v", list, err)
	}
}

func TestValuesOfVariablesAreNeverAnswered(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(project.New(project.Config{State: f.State(), Sealer: f.Keyring}))
	client, ctx := projectpb.NewProjectServiceClient(server.Dial(f.User)), t.Context()
	set := &projectpb.ApplyProjectRequest{Name: "shop", Variables: map[string]string{"password": "hunter2", "gone": ""}}
	if _, err := client.ApplyProject(ctx, set); err != nil {
		t.Fatal(err)
	}
	answer, err := client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", DeleteVariables: []string{"gone"}})
	must.NoError(t, err)
	got, err := client.GetProject(ctx, &projectpb.GetProjectRequest{Name: "shop"})
	must.NoError(t, err)
	list, err := client.ListProjects(ctx, &projectpb.ListProjectsRequest{})
	must.NoError(t, err)
	for _, p := range []*projectpb.Project{answer.GetProject(), got.GetProject(), list.GetProjects()[0]} {
		if v := p.GetVariables(); len(v) != 1 || v[0].GetName() != "password" || len(v[0].GetSealed()) > 0 {
			t.Errorf("answered %v", p)
		}
	}
	row := f.Store.Read().Project("shop").GetVariables()[0]
	if value, err := f.Keyring.Open(row.GetSealed(), state.ProjectVariableAAD("shop", "password")); err != nil || string(value) != "hunter2" {
		t.Errorf("the state has %q, %v", value, err)
	}
	_, job := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop"})
	_, err = projectpb.NewProjectServiceClient(server.Dial(job)).ApplyProject(ctx, set)
	rpctest.WantError(t, err, errs.PermissionDenied, "only a user")
	_, err = client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Variables: map[string]string{"a b": ""}})
	rpctest.WantError(t, err, errs.Invalid, "variable name")
	_, err = client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", Variables: map[string]string{"a": strings.Repeat("x", 64<<10+1)}})
	rpctest.WantError(t, err, errs.Exhausted, "65536")
}
