package ui

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
)

func TestTheRowOfAVolumeShowsItsCopies(t *testing.T) {
	now := time.Now()
	lags := []*copiespb.Lag{{Machine: "c", Since: timestamppb.New(now.Add(-2 * time.Minute))}}
	row := newVolumeRow(&volumepb.Volume{Problem: "the copy on c is behind", Copies: &copiespb.Volume{
		Writer: "a", Phase: copiespb.Volume_PHASE_HANDOVER, Handover: &copiespb.Handover{To: "b"}, Confirmers: []string{"b"},
		Holders: []*copiespb.Holder{
			{Machine: "a", Holding: &copiespb.Holding{Bytes: 3 << 20, Lags: lags}}, {Machine: "b"}, {Machine: "c"},
		},
	}}, now)
	if row.Host != "a (moving to b)" || row.CopiesOn != "b, c (2m behind)" || row.Size != "3 MiB" || !row.State.needsAttention() {
		t.Errorf("the row is %+v", row)
	}
}
