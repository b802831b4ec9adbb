package machine_test

import (
	"context"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestWatchTellsOfVolumesAndOfDeposedPeers(t *testing.T) {
	s := serveMachines(t)
	id, _ := rpctest.Copies(s.Fixture)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
	defer cancel()
	s.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Down: []string{"a"}, Lost: []string{"a"}}})
	for _, name := range []string{"b", "c"} {
		rpctest.Hold(s.Fixture, id, name, &copiespb.Holding{Generation: 2, Round: &copiespb.Round{Generation: 1}})
	}
	stream, err := s.as(s.Machine("d", "192.0.2.4")).Watch(ctx, &machinepb.WatchRequest{})
	must.NoError(t, err)
	wish, err := stream.Recv()
	must.NoError(t, err)
	a := wish.GetPeers()[0]
	if !a.GetDown() || !a.GetDeposed() || string(a.GetStoreKey()) != "a" || len(wish.GetVolumes()) > 0 || len(wish.GetAuthorities()) != 1 {
		t.Errorf("a machine without the volume gets %v", wish)
	}
	s.Report("d", &machinepb.Facts{BootId: "boot1", Store: &copiespb.StoreFacts{Key: []byte("d")}})
	s.Do(&commandpb.Command_MachineRemove{MachineRemove: &commandpb.MachineRemove{Name: "a"}})
	wish, err = nextChange(stream)
	if err != nil || len(wish.GetVolumes()) != 1 {
		t.Errorf("the new holder gets %v, %v", wish, err)
	}
}
