package edge

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"waypoint/internal/pace"
	"waypoint/rpc/session/usage"
)

// trafficInterval divides the shortest step of the history, so that all steps have the same number of samples.
const trafficInterval = 5 * time.Second

// outliers has what the metrics of an app do not tell about its answers since the last sample.
type outliers struct {
	slowestMS atomic.Uint32
	paths     usage.PathCounter
}

func (o *outliers) observe(r *http.Request, answer *answer, failure string) {
	if answer.status == 0 {
		return
	}
	took := answer.began.Sub(answer.started)
	ms := uint32(took.Milliseconds()) + 1 // It is an upper bound.
	for old := o.slowestMS.Load(); ms > old && !o.slowestMS.CompareAndSwap(old, ms); {
		old = o.slowestMS.Load()
	}

	hasFailed := answer.status >= http.StatusInternalServerError && failure != maintenance
	if hasFailed || took >= usage.SlowAnswer {
		o.paths.Count(r.URL.EscapedPath(), hasFailed, took)
	}
}

// Sampler copies the growth of an edge's metrics to a history, so that requests do no work for that history. It
// also ages what Edge.Sites returns, and keeps Edge.Responsiveness true.
type Sampler struct {
	Edge    *Edge
	History *usage.Traffic

	last map[*app]usage.Counts // An app that is removed and comes back is another key, with new counters.
}

// Run samples until ctx ends.
func (s *Sampler) Run(ctx context.Context) error {
	for range pace.Ticks(ctx, trafficInterval) {
		s.sample()
		s.Edge.probeSuspects(ctx)
	}
	return nil
}

func (s *Sampler) sample() {
	e := s.Edge
	e.mu.RLock()
	apps := slices.Collect(maps.Values(e.apps))
	shared := e.metrics.others
	e.mu.RUnlock()

	now := e.cfg.Now()
	current := make(map[*app]usage.Counts, len(apps))
	for _, a := range apps {
		a.outcomes.advance()
		if a.metrics == shared {
			continue
		}
		current[a] = a.metrics.counts()
		if current[a] != s.last[a] {
			added := current[a].Since(s.last[a])
			added.SlowestMS = a.outliers.slowestMS.Swap(0)
			s.History.Add(now, usage.AppOf(a.ref), added)
			s.History.AddPaths(now, usage.AppOf(a.ref), a.outliers.paths.Take())
		}
	}
	s.last = current
}

// counts returns the low 32 bits of the app's counters.
func (a *appMetrics) counts() usage.Counts {
	var c usage.Counts
	for digit, counter := range a.codes {
		n := uint32(uint64(readMetric(counter).GetCounter().GetValue()))
		c.Requests += n
		if digit == 5 {
			c.Errors = n
		}
	}
	histogram := readMetric(a.latency.(prometheus.Metric)).GetHistogram()
	var faster uint64
	for i, bucket := range histogram.GetBucket() {
		c.Latency[i] = uint32(bucket.GetCumulativeCount() - faster)
		faster = bucket.GetCumulativeCount()
	}
	c.Latency[len(c.Latency)-1] = uint32(histogram.GetSampleCount() - faster)
	return c
}

func readMetric(metric prometheus.Metric) *dto.Metric {
	value := &dto.Metric{}
	_ = metric.Write(value) // Counters and histograms never fail.
	return value
}
