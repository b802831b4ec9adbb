package usage

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/entrypointpb"
	"waypoint/api/usagepb"
	"waypoint/protocol"
)

// resolution says that the peak of each step of time is kept for the duration of keep.
type resolution struct{ step, keep time.Duration }

// resolutions returns the resolutions, the finest first. Each step of the finest has a sample of every instance.
// An app has at most 579 peaks, however many instances it has.
func resolutions() [3]resolution {
	return [...]resolution{
		{step: 2 * protocol.UsageInterval, keep: time.Hour},
		{step: 5 * time.Minute, keep: 24 * time.Hour},
		{step: time.Hour, keep: 7 * 24 * time.Hour},
	}
}

// resolutionFor returns the index of the finest resolution that covers span, or else that of the coarsest.
func resolutionFor(span time.Duration) int {
	all := resolutions()
	i := 0
	for i < len(all)-1 && all[i].keep < span {
		i++
	}
	return i
}

// history has the peaks of an app in each resolution, oldest first.
type history [3][]peak

// peak is a usagepb.Peak in a quarter of the space.
type peak struct {
	Start               int64 // unix seconds
	CPU, CPULimit       uint32
	Memory, MemoryLimit uint64
}

func (p *peak) raise(u *entrypointpb.Usage) {
	if u.GetCpuMillicores() >= p.CPU {
		p.CPU = u.GetCpuMillicores()
		p.CPULimit = u.GetCpuLimitMillicores()
	}
	if u.GetMemoryBytes() >= p.Memory {
		p.Memory = u.GetMemoryBytes()
		p.MemoryLimit = u.GetMemoryLimitBytes()
	}
}

func (p *peak) message() *usagepb.Peak {
	return &usagepb.Peak{
		Start: &timestamppb.Timestamp{Seconds: p.Start},
		Usage: &entrypointpb.Usage{
			CpuMillicores:      p.CPU,
			CpuLimitMillicores: p.CPULimit,
			MemoryBytes:        p.Memory,
			MemoryLimitBytes:   p.MemoryLimit,
		},
	}
}

func (h *history) add(now time.Time, u *entrypointpb.Usage) {
	for i, r := range resolutions() {
		start := now.Truncate(r.step).Unix()
		if len(h[i]) == 0 || start > h[i][len(h[i])-1].Start {
			h[i] = append(r.since(h[i], now.Add(-r.keep)), peak{Start: start})
		}
		h[i][len(h[i])-1].raise(u)
	}
}

// prune removes old peaks, and reports whether any are left.
func (h *history) prune(now time.Time) (left bool) {
	for i, r := range resolutions() {
		h[i] = r.since(h[i], now.Add(-r.keep))
		left = left || len(h[i]) > 0
	}
	return left
}

// since returns the peaks that end after a time.
func (r resolution) since(peaks []peak, from time.Time) []peak {
	first := from.Truncate(r.step).Unix()
	for i, p := range peaks {
		if p.Start >= first {
			return peaks[i:]
		}
	}
	return nil
}

// History returns the peaks of an app in the resolution that suits span.
func (s *Store) History(app App, span time.Duration) *usagepb.HistoryResponse {
	all := resolutions()
	i := resolutionFor(span)
	response := &usagepb.HistoryResponse{Step: durationpb.New(all[i].step)}
	from := s.now().Add(-span)
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.histories[app]; h != nil {
		for _, p := range all[i].since(h[i], from) {
			response.Peaks = append(response.Peaks, p.message())
		}
	}
	return response
}

// Merge returns the highest of the peaks that several nodes have for each step, oldest first.
func Merge(peaks []*usagepb.Peak) []*usagepb.Peak {
	byStart := map[int64]*peak{}
	for _, p := range peaks {
		start := p.GetStart().GetSeconds()
		if byStart[start] == nil {
			byStart[start] = &peak{Start: start}
		}
		byStart[start].raise(p.GetUsage())
	}
	var merged []*usagepb.Peak
	for _, start := range slices.Sorted(maps.Keys(byStart)) {
		merged = append(merged, byStart[start].message())
	}
	return merged
}
