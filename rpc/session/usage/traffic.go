package usage

import (
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/usagepb"
)

// MaxTrafficApps bounds the apps whose requests a node counts and keeps.
const MaxTrafficApps = 500

// LatencyBounds returns the upper bounds of the buckets of latency, in seconds. One more bucket has no bound. Nodes add
// up their buckets by position, so all releases must have the same bounds.
func LatencyBounds() []float64 { return []float64{.005, .025, .1, .25, .5, 1, 2.5, 10} }

// Counts counts requests at the URLs of an app.
type Counts struct {
	Requests, Errors uint32
	Latency          [9]uint32 // answers by bucket, see LatencyBounds
	// SlowestMS is the time after which the slowest answer began. It is no counter, so Since keeps it.
	SlowestMS uint32
}

// Since returns what was counted after an earlier reading. It is right also if a counter has wrapped around.
func (c Counts) Since(earlier Counts) Counts {
	c.Requests -= earlier.Requests
	c.Errors -= earlier.Errors
	for i, n := range earlier.Latency {
		c.Latency[i] -= n
	}
	return c
}

// tally has the counts of a step of time.
type tally struct {
	Start int64 // unix seconds
	Counts
}

func (t *tally) add(c Counts) {
	t.Requests += c.Requests
	t.Errors += c.Errors
	t.SlowestMS = max(t.SlowestMS, c.SlowestMS)
	for i, n := range c.Latency {
		t.Latency[i] += n
	}
}

// tallies has the steps in which an app had requests, in each resolution and oldest first. No list is empty.
type tallies [3][]tally

func (t *tallies) newest() int64 { return t[0][len(t[0])-1].Start }

// Traffic keeps the requests that this node has taken. Its zero value is empty, and it is safe for concurrent use.
type Traffic struct {
	mu    sync.Mutex
	apps  map[App]*tallies
	paths map[App]recentPaths // only of those apps
}

// Add adds requests to the step of a time. Beyond MaxTrafficApps, a new app replaces the one that was idle longest.
func (t *Traffic) Add(now time.Time, app App, c Counts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.talliesOf(app)
	for i, r := range resolutions() {
		start := now.Truncate(r.step).Unix()
		if len(all[i]) == 0 || start > all[i][len(all[i])-1].Start {
			oldest := start - int64(r.keep.Seconds())
			all[i] = slices.DeleteFunc(all[i], func(old tally) bool { return old.Start < oldest })
			all[i] = append(all[i], tally{Start: start})
		}
		all[i][len(all[i])-1].add(c)
	}
}

func (t *Traffic) talliesOf(app App) *tallies {
	if found := t.apps[app]; found != nil {
		return found
	}
	if t.apps == nil {
		t.apps = map[App]*tallies{}
	}
	if len(t.apps) >= MaxTrafficApps {
		byNewest := func(a, b App) int { return int(t.apps[a].newest() - t.apps[b].newest()) }
		idlest := slices.MinFunc(slices.Collect(maps.Keys(t.apps)), byNewest)
		delete(t.apps, idlest)
		delete(t.paths, idlest)
	}
	t.apps[app] = &tallies{}
	return t.apps[app]
}

// Steps returns the length and the number of the steps that cover a span, or as much of it as is kept.
func Steps(span time.Duration) (step time.Duration, count uint32) {
	r := resolutions()[resolutionFor(span)]
	return r.step, uint32((min(span, r.keep) + r.step - 1) / r.step)
}

// Read returns the matching apps that had requests in the steps of req, in any order. The step must be a positive
// multiple of the one that Steps returns for the whole span.
func (t *Traffic) Read(req *usagepb.TrafficLocalRequest) []*usagepb.Traffic {
	level := resolutionFor(req.GetStep().AsDuration() * time.Duration(req.GetSteps()))
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []*usagepb.Traffic
	for app, all := range t.apps {
		if !app.matches(req.GetApp()) {
			continue
		}
		if series := seriesOf(app, all[level], req); series != nil {
			list = append(list, series)
		}
	}
	return list
}

func (a App) matches(filter *apppb.Ref) bool {
	is := func(name, wanted string) bool { return wanted == "" || name == wanted }
	return is(a.Project, filter.GetProject()) && is(a.App, filter.GetApp()) && is(a.Workspace, filter.GetWorkspace())
}

// seriesOf adds tallies up in the steps of req. It returns nil if none of them is in these steps.
func seriesOf(app App, list []tally, req *usagepb.TrafficLocalRequest) *usagepb.Traffic {
	var series *usagepb.Traffic
	for _, t := range list {
		offset := t.Start - req.GetStart().GetSeconds()
		at := offset / req.GetStep().GetSeconds()
		if offset < 0 || at >= int64(req.GetSteps()) {
			continue
		}
		if series == nil {
			series = emptySeries(app, req)
		}
		series.Requests[at] += uint64(t.Requests)
		series.Errors[at] += uint64(t.Errors)
		for i, bucket := range series.GetLatency() {
			bucket.Answers[at] += uint64(t.Latency[i])
		}
		if req.GetLatency() {
			series.SlowestMs[at] = max(series.SlowestMs[at], t.SlowestMS)
		}
	}
	return series
}

func emptySeries(app App, req *usagepb.TrafficLocalRequest) *usagepb.Traffic {
	zeros := func() []uint64 { return make([]uint64, req.GetSteps()) }
	series := &usagepb.Traffic{
		App:      &apppb.Ref{Project: app.Project, App: app.App, Workspace: app.Workspace},
		Requests: zeros(),
		Errors:   zeros(),
	}
	if req.GetLatency() {
		for _, seconds := range LatencyBounds() {
			within := durationpb.New(time.Duration(seconds * float64(time.Second)))
			series.Latency = append(series.Latency, &usagepb.LatencyBucket{Within: within, Answers: zeros()})
		}
		series.Latency = append(series.Latency, &usagepb.LatencyBucket{Answers: zeros()})
		series.SlowestMs = make([]uint32, req.GetSteps())
	}
	return series
}
