package notify

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/rpc/rpctest"
)

func TestPatchingThatHasStoppedIsTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		failure := &machinepb.PatchFailure{Machine: "b", Reason: "Docker does not start"}
		rpctest.Put(w.Fixture, &machinepb.PatchRound{Stage: machinepb.PatchRound_STAGE_ENDED, Failure: failure})
		w.hears(soon, "Patching has stopped at machine b")
		w.Do(&commandpb.Command_PatchCancel{PatchCancel: &commandpb.PatchCancel{}})
		w.hears(soon, "Patching is no longer stopped")
	})
}
