package edge

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/usagepb"
	"waypoint/rpc/session/usage"
)

func TestSamplerCountsEachRequestOnce(t *testing.T) {
	now := time.Unix(3600, 0)
	e := New(Config{Now: func() time.Time { return now }, Logger: hclog.NewNullLogger()})
	s := &Sampler{Edge: e, History: &usage.Traffic{}}
	ref := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	request := func(status int, took time.Duration) {
		e.app(ref).metrics.observe(&answer{status: status, started: now, began: now.Add(took)}, "")
		s.sample()
		s.sample()
	}
	request(200, time.Millisecond)
	request(404, 50*time.Millisecond)
	request(0, 0)
	clear(e.apps) // The app is destroyed, and then deployed again.
	e.metrics.remove(ref)
	request(502, time.Minute)

	series := s.History.Read(&usagepb.TrafficLocalRequest{Start: timestamppb.New(now), Step: durationpb.New(time.Minute), Steps: 1, Latency: true})[0]
	got := slices.Concat(series.GetRequests(), series.GetErrors())
	for _, bucket := range series.GetLatency() {
		got = append(got, bucket.GetAnswers()...)
	}
	if want := []uint64{4, 1, 1, 0, 1, 0, 0, 0, 0, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("requests, errors and buckets are %v, want %v", got, want)
	}
}
