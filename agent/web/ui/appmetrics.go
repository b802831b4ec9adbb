package ui

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/usagepb"
	"waypoint/errs"
)

// graphMarkWidth is the percentage of a graph's width that the name of a mark needs.
const graphMarkWidth = 16

// appMetrics are the graphs on the page of an app.
type appMetrics struct {
	timeAxis
	Span   string
	Spans  []choice
	Graphs []graph
	Marks  []mark
	Silent string // names the servers whose requests are missing
}

// graphSteps returns the length of a slot for each span. It is a multiple of the step that the servers keep.
func graphSteps() map[time.Duration]time.Duration {
	return map[time.Duration]time.Duration{
		15 * time.Minute:   30 * time.Second,
		time.Hour:          time.Minute,
		6 * time.Hour:      5 * time.Minute,
		24 * time.Hour:     20 * time.Minute,
		7 * 24 * time.Hour: 3 * time.Hour,
	}
}

// loadAppMetrics reads the graphs for the span in the page's address.
func loadAppMetrics(v *view, hasURL bool) (*appMetrics, error) {
	steps := graphSteps()
	span, err := time.ParseDuration(v.URL.Query().Get("span"))
	if err != nil || steps[span] == 0 {
		span = time.Hour
	}
	step := steps[span]
	axis := timeAxis{start: v.now.Truncate(step).Add(step - span), step: step, Slots: int(span / step)}
	m := &appMetrics{timeAxis: axis, Span: spanName(span)}
	for _, s := range slices.Sorted(maps.Keys(steps)) {
		m.Spans = append(m.Spans, choice{Value: s.String(), Name: spanName(s), Chosen: s == span})
	}

	api := usagepb.NewUsageServiceClient(v.conn)
	req := &usagepb.HistoryRequest{App: v.app(), Span: durationpb.New(span)}
	traffic, err := api.TrafficHistory(v.ctx, req)
	if err != nil && !errs.Is(err, errs.Unimplemented) { // Older servers lack this call.
		return nil, err
	}
	if err == nil && (hasURL || len(traffic.GetApps()) > 0) {
		m.Graphs = trafficGraphs(axis, traffic)
		m.Silent = strings.Join(traffic.GetSilentNodes(), ", ")
	}
	history, err := api.History(v.ctx, req)
	if err != nil && !errs.Is(err, errs.Unimplemented) {
		return nil, err
	}
	m.Graphs = append(m.Graphs, cpuResource().graph(axis, history), memoryResource().graph(axis, history))
	return m, nil
}

// addMarks marks deployments and releases. A mark has no name if that name would overlap a newer one.
func (m *appMetrics) addMarks(newestFirst []*versionEntry) {
	freeUpTo := 100.0
	for _, e := range newestFirst {
		at := e.At.AsTime()
		if _, ok := m.slot(at); !ok {
			continue
		}
		x := 100 * float64(at.Sub(m.start)) / float64(m.step) / float64(m.Slots)
		next := mark{X: fmt.Sprintf("%.1f%%", x)}
		if x <= freeUpTo {
			next.Name = strings.TrimSpace(e.State.Mark + " " + e.Version)
			freeUpTo = x - graphMarkWidth
		}
		m.Marks = append(m.Marks, next)
	}
}
