package checkpoint

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/internal/ids"
	"waypoint/rpc/history"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestARollbackTellsTheKindsOfDataApart(t *testing.T) {
	s := newSite(t, "files", "rows")
	fence := &deploymentpb.Fence{JobId: s.Store.Read().JobsOfProject("shop")[0].GetId(), Attempt: 1}
	asUp := func(kind commandpb.Kind) {
		_, err := s.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.JobTokenID(fence.GetJobId(), 1), Kind: kind})
		must.NoError(t, err)
	}
	round := &copiespb.Round{Generation: 1, Sequence: 1}
	c := s.Store.Read().DraftCheckpoint("shop", "default")
	c.Id = "C"
	asUp(&commandpb.Command_CheckpointRecord{CheckpointRecord: &commandpb.CheckpointRecord{
		Fence: fence, Checkpoint: c, Rounds: map[string]*copiespb.Round{"files": round, "rows": round},
	}})
	for _, name := range []string{"index", "theme"} {
		request := &copiespb.ProvideRequest{Fence: fence, Name: name, Options: &copiespb.Options{Copies: 3}, Writer: "a"}
		asUp(&commandpb.Command_CopiesProvide{CopiesProvide: &commandpb.CopiesProvide{Id: name, Request: request}})
	}
	first := &copiespb.Snapshot{Id: "S", Kind: copiespb.Snapshot_KIND_DEPLOYMENT, App: "web", Round: round}
	asUp(&commandpb.Command_CopiesSnapshot{CopiesSnapshot: &commandpb.CopiesSnapshot{
		Request: &copiespb.TakeSnapshotRequest{Fence: fence, Id: "index", Snapshot: first},
	}})
	rpctest.Hold(s.Fixture, "index", "a", &copiespb.Holding{Generation: 1, Writing: true, Taken: []*copiespb.Snapshot{first}})
	rpctest.Hold(s.Fixture, "rows", "a", &copiespb.Holding{Generation: 1, Writing: true, LostSnapshots: []string{"C"}})

	tx := s.Store.Read()
	present := tx.DraftCheckpoint("shop", "default")
	present.Databases = []*checkpointpb.Database{{Name: "log"}}
	r := history.Compare(tx, tx.Checkpoint("C"), present, time.Now())
	const want = `["files" "rows"] ["index"] ["volume theme, which is newer than the backup" ` +
		`"database log, which is newer than the backup"] "volume rows no longer has its files of that time on the machines"`
	if got := fmt.Sprintf("%q %q %q %q", r.GetVolumes(), r.GetNewerVolumes(), r.GetStays(), r.GetObstacle()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
