package project_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/rpc/project"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestStoredFiles(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(project.New(project.Config{State: f.State(), Sealer: f.Keyring}))
	client, ctx := projectpb.NewProjectServiceClient(server.Dial(f.User)), t.Context()
	store := func(version uint64, texts map[string]string) *projectpb.ApplyProjectRequest {
		return &projectpb.ApplyProjectRequest{Name: "shop", IfVersion: &version, Files: &projectpb.Files{Texts: texts}}
	}
	first := store(0, map[string]string{"compose.yaml": "hunter2", ".env": "A=b"})
	answer, err := client.ApplyProject(ctx, first)
	must.NoError(t, err)
	if files := answer.GetProject().GetFiles(); files.GetVersion() != 1 || !files.GetIsTemplate() || files.GetSealed() != nil {
		t.Errorf("answered %v", files)
	}
	if row := f.Store.Read().Project("shop"); strings.Contains(row.String(), "hunter2") {
		t.Errorf("the state has %v", row)
	}

	other, half := map[string]string{"compose.yaml": "other"}, strings.Repeat("x", 128<<10+1)
	for says, c := range map[string]struct {
		request *projectpb.ApplyProjectRequest
		kind    errs.Kind
	}{
		"exists already": {store(0, other), errs.AlreadyExists},
		"has changed":    {store(7, other), errs.Conflict},
		"are empty":      {store(1, nil), errs.Invalid},
		"not allowed":    {store(1, map[string]string{"../a": "b"}), errs.Invalid},
		"at most 262144": {store(1, map[string]string{"a": half, "b": half}), errs.Exhausted},
		"both":           {&projectpb.ApplyProjectRequest{Name: "shop", Source: &gitpb.Source{Url: "https://git.example/a"}}, errs.Conflict},
	} {
		_, err := client.ApplyProject(ctx, c.request)
		rpctest.WantError(t, err, c.kind, says)
	}
	_, job := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop"})
	_, err = projectpb.NewProjectServiceClient(server.Dial(job)).ApplyProject(ctx, store(1, other))
	rpctest.WantError(t, err, errs.PermissionDenied, "only a user")

	get := &projectpb.GetProjectRequest{Name: "shop"}
	if got, err := client.GetFiles(ctx, get); err != nil || !proto.Equal(got.GetFiles(), first.GetFiles()) {
		t.Errorf("got %v, %v", got, err)
	}
	_, err = client.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: "shop", DeleteFiles: true})
	must.NoError(t, err)
	_, err = client.GetFiles(ctx, get)
	rpctest.WantError(t, err, errs.NotFound, "no stored files")
}
