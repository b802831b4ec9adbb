package usage

import (
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/protocol"
)

func TestPeaksAreKeptForAWeekInBoundedSpace(t *testing.T) {
	const day = 24 * time.Hour
	now, web := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), App{"shop", "web", "default"}
	s := NewStore(func() time.Time { return now })
	for end := now.Add(9 * day); now.Before(end); now = now.Add(protocol.UsageInterval) {
		s.Add("a", web, &entrypointpb.Usage{CpuMillicores: 5, CpuLimitMillicores: 500, MemoryBytes: 10, MemoryLimitBytes: 100})
		if end.Sub(now) == 10*time.Minute {
			s.Add("b", web, &entrypointpb.Usage{CpuMillicores: 1, MemoryBytes: 190, MemoryLimitBytes: 200})
		}
	}
	if h := s.histories[web]; len(h[0])+len(h[1])+len(h[2]) > 579 {
		t.Errorf("%d, %d and %d peaks are kept", len(h[0]), len(h[1]), len(h[2]))
	}
	for span, want := range map[time.Duration]int{15 * time.Minute: 30, time.Hour: 120, 6 * time.Hour: 72, 7 * day: 168, 30 * day: 169} {
		history, spikes := s.History(web, span), 0
		for _, p := range history.GetPeaks() {
			if u := p.GetUsage(); u.MemoryShare() == 0.95 && u.CPUShare() == 0.01 {
				spikes++
			}
		}
		if len(history.GetPeaks()) != want || spikes != 1 {
			t.Errorf("%s: %d peaks, want %d; %d of them have the spike", span, len(history.GetPeaks()), want, spikes)
		}
	}
	if current := s.Current(); len(current) != 1 || current[0].Instance != "a" {
		t.Errorf("current are %v; b has been silent for minutes", current)
	}
	for _, step := range []struct {
		pass         time.Duration
		exists, kept bool
	}{{6 * day, true, true}, {8 * day, true, false}, {0, false, false}} {
		s.Add("a", web, &entrypointpb.Usage{})
		now = now.Add(step.pass)
		if s.Prune(func(App) bool { return step.exists }); (len(s.histories) > 0) != step.kept {
			t.Errorf("%+v: %d histories", step, len(s.histories))
		}
	}
}
