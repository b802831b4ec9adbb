package operator_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
)

func TestClockAcceptShowsBothTimes(t *testing.T) {
	w := newTestEnv(t)
	now := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	reply := &clusterpb.AcceptClockResponse{ClusterTime: timestamppb.New(now), Clocks: timestamppb.New(now.AddDate(1, 0, 0)), Held: true}
	w.Cluster.Answer(clusterAPI+"AcceptClock", reply)
	w.Prints("Cluster time is 2026-12-20 03:00:00 UTC, but the clocks of most servers say 2027-12-20 03:00:00 UTC. "+
		"If they are right, run \"waypoint operator clock accept\".\n", "operator", "clock", "accept", "-check")
	if !w.Cluster.Request(clusterAPI + "AcceptClock").(*clusterpb.AcceptClockRequest).GetCheck() {
		t.Error("-check accepts the step")
	}
	w.Prints("Cluster time was 2026-12-20 03:00:00 UTC. It is 2027-12-20 03:00:00 UTC now.\n", "operator", "clock", "accept")
	reply.Held = false
	w.Prints("Cluster time is 2026-12-20 03:00:00 UTC and follows the clocks of the servers. There is nothing to accept.\n", "operator", "clock", "accept")
}
