package copies

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/fsm/state/handover"
	"waypoint/test/must"
)

func TestACheckpointKeepsItsRoundUntilTheClusterNamesIt(t *testing.T) {
	c := start(t)
	writer := c.machine("a")
	begin := func(ctx context.Context) linkpb.LinkService_CheckpointClient {
		stream, err := writer.client(c.edge).Checkpoint(ctx)
		must.NoError(t, err)
		return stream
	}
	ask := func(stream linkpb.LinkService_CheckpointClient, step linkpb.CheckpointRequest_Step) (*linkpb.CheckpointResponse, error) {
		_ = stream.Send(&linkpb.CheckpointRequest{Step: step, SnapshotId: "S", Volumes: []*linkpb.Ref{{Id: volumeID, Generation: 1}}})
		return stream.Recv()
	}
	stream := begin(t.Context())
	step := func(step linkpb.CheckpointRequest_Step) *linkpb.CheckpointResponse {
		answer, err := ask(stream, step)
		must.NoError(t, err)
		return answer
	}

	step(linkpb.CheckpointRequest_STEP_LOCK)
	impatient, cancel := context.WithCancel(t.Context())
	second := begin(impatient)
	time.AfterFunc(200*time.Millisecond, cancel)
	if _, err := ask(second, linkpb.CheckpointRequest_STEP_LOCK); err == nil {
		t.Error("two checkpoints of a workspace run at once")
	}
	if _, err := ask(begin(t.Context()), linkpb.CheckpointRequest_STEP_RESUME); err == nil {
		t.Error("a checkpoint begins in its middle")
	}
	step(linkpb.CheckpointRequest_STEP_SYNC)
	must.NoError(t, os.WriteFile(writer.path("unsynced"), nil, 0o600))
	step(linkpb.CheckpointRequest_STEP_PAUSE)
	round := step(linkpb.CheckpointRequest_STEP_SNAPSHOT).GetRounds()[volumeID]
	step(linkpb.CheckpointRequest_STEP_RESUME)
	if step(linkpb.CheckpointRequest_STEP_VERIFY).GetVoid() == "" {
		t.Error("the pause counts although the engine does not answer")
	}
	must.NoError(t, stream.CloseSend())

	for _, name := range []string{"later", "still later", "last"} {
		c.post(name)
	}
	c.do(func(handover.World) {
		c.volume.Snapshots = []*copiespb.Snapshot{{Id: "S", Kind: copiespb.Snapshot_KIND_BACKUP, Round: round}}
	})
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Fatalf("the call has ended with %v", err)
	}
	wantFiles(t, filepath.Join(writer.config.Links, volumeID+".S"), "unsynced")
}

func TestACopiedCheckpointIsRestoredWithoutGivingUpTheConfirmers(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.post("before")
	c.do(func(handover.World) {
		c.volume.Snapshots = []*copiespb.Snapshot{{Id: "S", Kind: copiespb.Snapshot_KIND_DEPLOYMENT, OfCheckpoint: true}}
	})
	c.await("the copies of the checkpoint", func(v *copiespb.Volume) bool {
		return v.Holder("a").GetHolding().GetCopiedCheckpoint() == "S"
	})
	c.post("damage")
	var err error
	c.do(func(w handover.World) {
		err = w.Restore(c.volume, "S", "UNDO")
		c.volume.Handover.OfUpdate = true
	})
	must.NoError(t, err)
	isWrittenOn := func(name string) func(*copiespb.Volume) bool {
		return func(v *copiespb.Volume) bool {
			return v.GetWriter() == name && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
		}
	}
	c.await("the restore", isWrittenOn("a"))
	c.snapshot("CONFIRMED")
	c.await("both copies", func(v *copiespb.Volume) bool { return len(v.GetConfirmers()) == 2 })
	c.move("b")
	c.await("the move", isWrittenOn("b"))
	wantFiles(t, c.machine("b").path(""), "before")
}
