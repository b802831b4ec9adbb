package copies_test

import (
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/copies"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func serve(f *rpctest.Fixture) func(token string) copiespb.CopiesServiceClient {
	server := f.Serve(copies.New(copies.Config{State: f.State()}))
	return func(token string) copiespb.CopiesServiceClient {
		return copiespb.NewCopiesServiceClient(server.Dial(token))
	}
}

func TestOnlyHoldersAndTheProjectSeeAVolume(t *testing.T) {
	f := rpctest.New(t)
	id, tokens := rpctest.Copies(f)
	as := serve(f)
	get := &copiespb.GetRequest{Id: id}
	held, err := as(tokens["b"]).GetHeld(t.Context(), get)
	if err != nil || held.GetVolume().GetWriter() != "a" {
		t.Errorf("a holder gets %v, %v", held, err)
	}
	_, err = as(tokens["b"]).GetHeld(rpctest.WithStale(t.Context()), get)
	rpctest.WantError(t, err, errs.Invalid, "stale")
	_, err = as(f.Machine("d", "192.0.2.4")).GetHeld(t.Context(), get)
	rpctest.WantError(t, err, errs.NotFound)
	stranger := as(f.UserWith(authpb.Role_ROLE_DEVELOPER, "blog"))
	_, err = stranger.Get(t.Context(), get)
	rpctest.WantError(t, err, errs.NotFound)
	_, err = stranger.Remove(t.Context(), &copiespb.RemoveRequest{Project: "shop", Id: id})
	rpctest.WantError(t, err, errs.NotFound)
	list, err := as(f.User).List(t.Context(), &copiespb.ListRequest{Project: "shop"})
	if err != nil || len(list.GetVolumes()) != 1 {
		t.Errorf("the list is %v, %v", list, err)
	}
}

func TestAJobGetsItsVolumeBackAndNamesSnapshotsByULID(t *testing.T) {
	f := rpctest.New(t)
	rpctest.Copies(f)
	fence, token := f.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", App: "web", Workspace: "staging"})
	job := serve(f)(token)
	made, err := job.Provide(t.Context(), &copiespb.ProvideRequest{Fence: fence, Name: "data", Writer: "b", Options: &copiespb.Options{Copies: 2}})
	must.NoError(t, err)
	if v := made.GetVolume(); v.GetWorkspace() != "staging" || len(v.GetHolders()) != 2 {
		t.Errorf("the volume is %v", v)
	}
	request := &copiespb.TakeSnapshotRequest{Fence: fence, Id: made.GetVolume().GetId(), Snapshot: &copiespb.Snapshot{Id: "a/b", Kind: copiespb.Snapshot_KIND_BACKUP}}
	_, err = job.TakeSnapshot(t.Context(), request)
	rpctest.WantError(t, err, errs.Invalid, "snapshot")
	request.Snapshot.Id = ids.New()
	taken, err := job.TakeSnapshot(t.Context(), request)
	if err != nil || len(taken.GetVolume().GetSnapshots()) != 1 {
		t.Errorf("the answer is %v, %v", taken, err)
	}
}
