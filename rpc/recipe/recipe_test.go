package recipe

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/recipepb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestOnlyTheJobsOfACheckpointOpenItsRecipes(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(New(Config{State: f.State(), Keyring: f.Keyring}))
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	rpctest.Put(f, &deploymentpb.Deployment{Id: "d", App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}})
	fence, token := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	api := recipepb.NewRecipeServiceClient(server.Dial(token))
	content := []byte("a password")
	put := func() []byte {
		_, err := api.Put(t.Context(), &recipepb.PutRequest{Fence: fence, Recipe: &recipepb.Recipe{Id: "d", Image: "web"}, Content: content})
		must.NoError(t, err)
		return f.Store.Read().Recipe("d").GetSealed()
	}
	if first := put(); bytes.Contains(first, content) || !bytes.Equal(put(), first) {
		t.Error("the content is not sealed, or was written twice")
	}
	apps := []*checkpointpb.App{{Name: "web", DeploymentId: "d"}}
	rpctest.Put(f, &checkpointpb.Checkpoint{Id: "c", Project: "shop", Workspace: "default", JobId: fence.GetJobId(), Apps: apps})

	const up, backup, restore = jobpb.Operation_OPERATION_UP, jobpb.Operation_OPERATION_WORKSPACE_BACKUP, jobpb.Operation_OPERATION_WORKSPACE_RESTORE
	for _, test := range []struct {
		operation             jobpb.Operation
		workspace, checkpoint string
		limited, local        bool
		lists, opens          bool
	}{
		{operation: up, workspace: "default", lists: true},
		{operation: up, workspace: "other", checkpoint: "c"},
		{operation: backup, workspace: "default", lists: true, opens: true},
		{operation: backup, workspace: "other", checkpoint: "c"},
		{operation: restore, workspace: "other", checkpoint: "c", local: true, lists: true, opens: true},
		{operation: restore, workspace: "other", checkpoint: "c", limited: true, lists: true, opens: true},
		{operation: restore, workspace: "other", checkpoint: "c", limited: true, local: true, lists: true},
		{operation: restore, workspace: "other", checkpoint: "another"},
	} {
		job := proto.CloneOf(f.Store.Read().Job(fence.GetJobId()))
		job.Spec.Operation = test.operation
		job.Spec.Workspace = test.workspace
		job.Spec.Checkpoint = &jobpb.CheckpointWork{Id: test.checkpoint}
		job.Limited = test.limited
		rpctest.Put(f, job)
		runner := proto.CloneOf(f.Store.Read().Runner(job.GetRunnerId()))
		runner.Local = test.local
		rpctest.Put(f, runner)

		listed, err := api.List(t.Context(), &recipepb.ListRequest{CheckpointId: "c"})
		if !test.lists {
			rpctest.WantError(t, err, errs.PermissionDenied)
		} else if rows := listed.GetRecipes(); len(rows) != 1 || len(rows[0].GetSealed()) > 0 {
			t.Errorf("%+v lists %v: %v", test, rows, err)
		}
		opened, err := api.Open(t.Context(), &recipepb.OpenRequest{Id: "d"})
		if !test.opens {
			rpctest.WantError(t, err, errs.PermissionDenied)
		} else if !bytes.Equal(opened.GetContent(), content) {
			t.Errorf("%+v opens %v: %v", test, opened, err)
		}
	}
}
