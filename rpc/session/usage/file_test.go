package usage

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/entrypointpb"
	"waypoint/api/usagepb"
	"waypoint/test/must"
)

// savedWeek returns a store with a week of figures of one app, and the file that it has written at its end.
func savedWeek(t *testing.T, app App) (*Store, string) {
	now := time.Unix(1e9, 0)
	s := NewStore(func() time.Time { return now })
	for n := range uint32(7 * 24 * 6) {
		now = now.Add(10 * time.Minute)
		s.Add("i", app, &entrypointpb.Usage{CpuMillicores: n, CpuLimitMillicores: 2000, MemoryBytes: uint64(n) << 20, MemoryLimitBytes: 1 << 31})
		s.Traffic.Add(now, app, Counts{Requests: n, Errors: n / 9, Latency: [9]uint32{3: n}})
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	path := filepath.Join(t.TempDir(), "usage")
	s.Keep(ended, path, hclog.NewNullLogger())
	return s, path
}

func TestTheWeekSurvivesARestart(t *testing.T) {
	app := App{"shop", "web", "default"}
	before, path := savedWeek(t, app)
	after := NewStore(before.now)
	must.NoError(t, after.Load(path))
	for _, s := range []*Store{before, after} {
		s.Add("j", app, &entrypointpb.Usage{CpuMillicores: 5000})
		s.Traffic.Add(s.Now(), app, Counts{Requests: 1})
	}
	for _, span := range []time.Duration{time.Hour, 24 * time.Hour, 7 * 24 * time.Hour} {
		if got, want := after.History(app, span), before.History(app, span); !proto.Equal(got, want) {
			t.Errorf("the peaks of %s are %v, want %v", span, got, want)
		}
		step, count := Steps(span)
		request := &usagepb.TrafficLocalRequest{
			Start: timestamppb.New(after.Now().Add(-span)), Step: durationpb.New(step), Steps: count, Latency: true,
		}
		if got, want := after.Traffic.Read(request), before.Traffic.Read(request); len(got) != 1 || !proto.Equal(got[0], want[0]) {
			t.Errorf("the requests of %s are %v, want %v", span, got, want)
		}
	}
}

func TestFiguresAreSavedWhileTheNodeRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "usage")
		s := NewStore(time.Now)
		s.Add("i", App{}, &entrypointpb.Usage{MemoryBytes: 1})
		ctx, cancel := context.WithCancel(t.Context())
		go s.Keep(ctx, path, hclog.NewNullLogger())
		<-time.After(saveInterval + time.Second)
		afterCrash := NewStore(time.Now)
		must.NoError(t, afterCrash.Load(path))
		if peaks := afterCrash.History(App{}, time.Hour).GetPeaks(); len(peaks) != 1 {
			t.Errorf("the peaks are %v", peaks)
		}
		cancel()
		synctest.Wait()
	})
}

func TestADamagedFileAddsNoFigures(t *testing.T) {
	before, path := savedWeek(t, App{})
	data, err := os.ReadFile(path)
	must.NoError(t, err)
	for name, damaged := range map[string][]byte{"empty": nil, "half": data[:len(data)/2], "no checksum": data[:len(data)-6]} {
		must.NoError(t, os.WriteFile(path, damaged, 0o600))
		s := NewStore(before.now)
		if err := s.Load(path); err == nil || len(s.histories)+len(s.Traffic.apps) > 0 {
			t.Errorf("%s: the error is %v, with the peaks of %d apps", name, err, len(s.histories))
		}
	}
	must.NoError(t, NewStore(before.now).Load(path+".missing"))
}
