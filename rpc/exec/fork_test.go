package exec

import (
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
	"waypoint/database"
	"waypoint/internal/access"
	"waypoint/internal/ids"
	"waypoint/rpc/call"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestForkOnlyExportsTheDatabasesOfItsSource(t *testing.T) {
	f := rpctest.New(t)
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop"}})
	for _, id := range []string{"staging", "default"} { // of a workspace, its database and its member
		f.Do(&commandpb.Command_DatabaseApply{DatabaseApply: &commandpb.DatabaseApply{
			Database:        &databasepb.Database{Id: id, App: &apppb.Ref{Project: "shop", App: "db", Workspace: id}, Sealed: []byte("s")},
			EntrypointToken: &authpb.Token{Id: "e-" + id},
			LockToken:       &authpb.Token{Id: "l-" + id},
		}})
		f.Do(&commandpb.Command_InstanceAttach{InstanceAttach: &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
			Id: id, DeploymentId: id, NodeId: f.NodeID, NodeBoot: f.BootID, Generation: 1,
		}}})
	}
	spec := &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_WORKSPACE_FORK, Project: "shop", Workspace: "try", Fork: &jobpb.ForkWork{From: "staging"},
	}
	attempt, _ := f.Job(spec)
	credential := commandpb.JobTokenID(attempt.GetJobId(), 1)
	step := func(kind commandpb.Kind) {
		_, err := f.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: credential, Kind: kind})
		must.NoError(t, err)
	}
	ctx := call.With(t.Context(), &call.Info{Attempt: attempt, Scope: access.OfJob(spec)})
	check := func(want bool, open *execpb.Open) {
		t.Helper()
		open.TokenId = credential
		if got := New(Config{State: f.State()}).forkSource(ctx, open) != nil; got != want {
			t.Errorf("%v: allowed is %t", open, got)
		}
	}
	export := database.Command(database.ActionExport)
	step(&commandpb.Command_ForkBegin{ForkBegin: &commandpb.ForkBegin{}})
	check(true, &execpb.Open{InstanceId: "staging", Argv: export})
	check(true, &execpb.Open{InstanceId: "staging", Argv: database.Command(database.ActionChanges), Stdin: true})
	check(false, &execpb.Open{InstanceId: "staging", Argv: database.Command(database.ActionReplay, "0/0"), Stdin: true})
	check(false, &execpb.Open{InstanceId: "default", Argv: export})
	check(false, &execpb.Open{InstanceId: "staging", Argv: database.Command(database.ActionShell, "admin")})
	check(false, &execpb.Open{InstanceId: "staging", Argv: database.Command(database.ActionFlush)})
	check(false, &execpb.Open{InstanceId: "staging", Argv: export, SessionId: ids.New(), Resume: &execpb.Resume{}})
	rpctest.Put(f, &updatepb.Update{Project: "shop", Workspace: "staging", Reverts: 2})
	tx := f.Store.Read()
	if checkHold(reaching(ctx, tx.Instance("staging")), tx, nil, "staging") == nil {
		t.Error("the fork may export a database in the middle of an update")
	}
	step(&commandpb.Command_ForkFinish{ForkFinish: &commandpb.ForkFinish{}})
	check(false, &execpb.Open{InstanceId: "staging", Argv: export})
}
