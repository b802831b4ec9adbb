package usage

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/usagepb"
)

func TestTrafficKeepsEveryRequestOfAWeekInBoundedSpace(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var traffic Traffic
	added := map[time.Time]uint32{}
	now := time.Unix(1e9, 0)
	for range 50_000 { // about 12 days
		now = now.Add(time.Duration(1+random.IntN(40)) * time.Second)
		added[now] = random.Uint32N(100)
		traffic.Add(now, App{}, Counts{Requests: added[now]})
	}
	for _, span := range []time.Duration{time.Second, time.Hour, 61 * time.Minute, 24 * time.Hour, 25 * time.Hour, math.MaxInt64} {
		step, count := Steps(span)
		start := now.Truncate(step).Add(-step * time.Duration(count-1))
		want := make([]uint64, count)
		for at, n := range added {
			if !at.Before(start) {
				want[at.Sub(start)/step] += uint64(n)
			}
		}
		got := traffic.Read(&usagepb.TrafficLocalRequest{Start: timestamppb.New(start), Step: durationpb.New(step), Steps: count})
		if !slices.Equal(got[0].GetRequests(), want) {
			t.Errorf("%s: got %v, want %v", span, got, want)
		}
	}
	if kept := len(slices.Concat(traffic.apps[App{}][:]...)); kept > 579 {
		t.Errorf("%d steps are kept", kept)
	}
}

func TestTrafficForgetsTheAppThatWasIdleLongest(t *testing.T) {
	var traffic Traffic
	for i := range MaxTrafficApps {
		now := time.Unix(int64(60*i), 0)
		traffic.Add(now, App{App: "busy"}, Counts{Requests: 1})
		traffic.Add(now, App{App: strconv.Itoa(i)}, Counts{Requests: 1})
	}
	if len(traffic.apps) != MaxTrafficApps || traffic.apps[App{App: "0"}] != nil {
		t.Errorf("%d apps are kept, and of the first one %v", len(traffic.apps), traffic.apps[App{App: "0"}])
	}
}
