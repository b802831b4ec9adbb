package ui

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"waypoint/api/usagepb"
)

// timeAxis divides the time that graphs show into slots. The last slot is still under way.
type timeAxis struct {
	start time.Time
	step  time.Duration
	Slots int
}

// slot returns the slot of a time, and whether the axis has it.
func (a timeAxis) slot(at time.Time) (int, bool) {
	n := int(at.Sub(a.start) / a.step)
	return n, !at.Before(a.start) && n < a.Slots
}

// sum adds up one of a response's lists of counts by slot, and in total. Slots without any count are left out.
func (a timeAxis) sum(r *usagepb.TrafficResponse, counts []uint64) (bySlot map[int]uint64, total uint64) {
	bySlot = map[int]uint64{}
	for i, n := range counts {
		slot, ok := a.slot(r.GetStart().AsTime().Add(time.Duration(i) * r.GetStep().AsDuration()))
		if ok && n > 0 {
			bySlot[slot] += n
			total += n
		}
	}
	return bySlot, total
}

// slowest returns the time of the slowest answer by slot.
func (a timeAxis) slowest(r *usagepb.TrafficResponse, series *usagepb.Traffic) map[int]time.Duration {
	bySlot := map[int]time.Duration{}
	for i, ms := range series.GetSlowestMs() {
		if slot, ok := a.slot(r.GetStart().AsTime().Add(time.Duration(i) * r.GetStep().AsDuration())); ok {
			bySlot[slot] = max(bySlot[slot], time.Duration(ms)*time.Millisecond)
		}
	}
	return bySlot
}

// graph is a small chart of one figure over time. Its SVG paths have a width of 1 for each slot and a height of 100.
type graph struct {
	Name             string
	Figure           state  // sums the graph up
	Note             string // says what the figure is
	Top              string // the value at the top
	Bars, Line, Area string
	Tips             map[int]string // the time and the value, by slot
}

// plot draws values by slot, as bars or as a line with gaps. The top is the highest value, and at least minTop.
func (g *graph) plot(a timeAxis, values map[int]uint64, minTop uint64, format func(uint64) string, asBars bool) {
	if len(values) == 0 {
		return
	}
	top := max(minTop, slices.Max(slices.Collect(maps.Values(values))))
	g.Top = format(top)
	g.Tips = map[int]string{}
	var bars, line, area strings.Builder
	for _, slot := range slices.Sorted(maps.Keys(values)) {
		at := a.start.Add(time.Duration(slot) * a.step)
		g.Tips[slot] = at.Format("Jan 2 15:04:05: ") + format(values[slot])
		y := 100 - 100*float64(values[slot])/float64(top)
		if asBars {
			fmt.Fprintf(&bars, "M%d.1 100V%.0fh.8V100z", slot, min(y, 98))
			continue
		}
		if _, continues := values[slot-1]; !continues {
			fmt.Fprintf(&line, "M%d %.0f", slot, y)
			fmt.Fprintf(&area, "M%d 100V%.0f", slot, y)
		}
		fmt.Fprintf(&line, "L%d.5 %.0f", slot, y)
		fmt.Fprintf(&area, "L%d.5 %.0f", slot, y)
		if _, goesOn := values[slot+1]; !goesOn {
			line.WriteString("h.5")
			area.WriteString("h.5V100z")
		}
	}
	g.Bars = bars.String()
	g.Line = line.String()
	g.Area = area.String()
}

// noFigure stands for a figure that nothing was measured for.
const noFigure = "–"

// trafficGraphs returns the graphs of requests, errors and latency.
func trafficGraphs(a timeAxis, r *usagepb.TrafficResponse) []graph {
	var series *usagepb.Traffic
	if len(r.GetApps()) > 0 {
		series = r.GetApps()[0]
	}
	perStep := func(n uint64) string { return withCommas(n) + " in " + spanName(a.step) }

	bySlot, total := a.sum(r, series.GetRequests())
	requests := graph{Name: "Requests", Figure: usual(withCommas(total)), Note: "in total"}
	requests.plot(a, bySlot, 1, perStep, true)

	bySlot, failed := a.sum(r, series.GetErrors())
	errors := graph{Name: "Errors", Figure: usual(withCommas(failed)), Note: "with status 5xx"}
	errors.plot(a, bySlot, 5, perStep, true)
	percent := 100 * float64(failed) / float64(max(total, 1))
	if percent >= 0.1 {
		errors.Note = fmt.Sprintf("%.1f%% of requests", percent)
	}
	if percent >= 1 {
		errors.Figure = warning(errors.Figure.Word)
	}
	return []graph{requests, errors, latencyGraph(a, r, series)}
}

func latencyGraph(a timeAxis, r *usagepb.TrafficResponse, series *usagepb.Traffic) graph {
	buckets := series.GetLatency()
	g := graph{Name: "Latency", Figure: usual(noFigure), Note: "95th percentile"}
	totals := make([]uint64, len(buckets))
	histograms := map[int][]uint64{} // by slot
	for i, bucket := range buckets {
		bySlot, total := a.sum(r, bucket.GetAnswers())
		totals[i] = total
		for slot, n := range bySlot {
			if histograms[slot] == nil {
				histograms[slot] = make([]uint64, len(buckets))
			}
			histograms[slot][i] = n
		}
	}
	if len(histograms) == 0 {
		return g
	}
	slowest := a.slowest(r, series)
	var slowestOfAll time.Duration
	values := map[int]uint64{}
	for slot, counts := range histograms {
		slowestOfAll = max(slowestOfAll, slowest[slot])
		estimate, _ := percentile95(buckets, counts, slowest[slot])
		values[slot] = uint64(estimate)
	}
	about := func(n uint64) string { return "about " + latencyText(time.Duration(n)) }
	g.plot(a, values, uint64(25*time.Millisecond), about, false)
	_, g.Figure.Word = percentile95(buckets, totals, slowestOfAll)
	return g
}

// percentile95 estimates the time within which 95% of the answers began, as if those of a bucket were spread evenly.
// The bound says what is certain, such as "≤ 100 ms". At least one count must be positive. The slowest answer ends
// its bucket, because the buckets are wide.
func percentile95(buckets []*usagepb.LatencyBucket, counts []uint64, slowest time.Duration) (estimate time.Duration, bound string) {
	var total uint64
	for _, n := range counts {
		total += n
	}
	rank := float64(95*total) / 100
	var lower time.Duration
	for i, n := range counts[:len(counts)-1] {
		upper := buckets[i].GetWithin().AsDuration()
		if slowest > lower { // Otherwise it is not known, because a server of release 0.6 has had that answer.
			upper = min(upper, slowest)
		}
		if rank <= float64(n) {
			return lower + time.Duration(float64(upper-lower)*rank/float64(n)), "≤ " + latencyText(upper)
		}
		rank -= float64(n)
		lower = upper
	}
	return lower, "> " + latencyText(lower)
}

func latencyText(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	}
	if d >= 10*time.Second {
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return fmt.Sprintf("%.2g s", d.Seconds())
}

// withCommas formats a number as in "12,345".
func withCommas(n uint64) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}

// graph returns the graph of what the busiest instance has used.
func (r resource) graph(a timeAxis, history *usagepb.HistoryResponse) graph {
	g := graph{Name: r.name, Figure: usual(noFigure), Note: "not measured yet"}
	values := map[int]uint64{}
	var highest, itsLimit uint64
	for _, p := range history.GetPeaks() {
		slot, ok := a.slot(p.GetStart().AsTime())
		if !ok {
			continue
		}
		used, limit := r.read(p.GetUsage())
		values[slot] = max(values[slot], used)
		if used >= highest {
			highest = used
			itsLimit = limit
			g.Figure = r.state(p.GetUsage())
			g.Note = "peak of one instance"
		}
	}
	g.plot(a, values, max(r.minScale, itsLimit), r.format, false)
	return g
}
