package ui

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/usagepb"
	"waypoint/internal/amount"
)

// sparkline is the small chart of an app's requests. It is 100 units high, and one unit wide for each step of time.
type sparkline struct {
	Width            int
	Requests, Errors string // SVG paths: an area, and a bar for each step with errors
	Total, Failed    string // the sums in words; Failed is empty without errors
}

// addSparklines gives a chart to each app that has had requests in the last hour.
func addSparklines(cards []*projectCard, all []*usagepb.Traffic) {
	byApp := map[string]*usagepb.Traffic{}
	for _, traffic := range all {
		byApp[appName(traffic.GetApp())] = traffic
	}
	for _, card := range cards {
		for _, row := range card.Rows {
			if row.App != nil {
				row.Traffic = newSparkline(byApp[appName(row.Ref)])
			}
		}
	}
}

// newSparkline returns nil if there were no requests.
func newSparkline(traffic *usagepb.Traffic) *sparkline {
	requests := traffic.GetRequests()
	if len(requests) == 0 || slices.Max(requests) == 0 {
		return nil
	}
	peak := slices.Max(requests)
	var area, bars strings.Builder
	var total, failed uint64
	for step, n := range requests {
		total += n
		if step > 0 && step == len(requests)-1 {
			n = max(n, requests[step-1]) // The last step is under way, so a lower count is no decline yet.
		}
		fmt.Fprintf(&area, " %d,%d", step, 100-n*100/peak)
	}
	for step, n := range traffic.GetErrors() {
		failed += n
		if n > 0 {
			fmt.Fprintf(&bars, "M%d,100v-%d", step, n*100/peak)
		}
	}
	line := &sparkline{
		Width:    len(requests) - 1,
		Requests: "M0,100" + area.String() + "V100",
		Errors:   bars.String(),
		Total:    amount.Count(total, "request"),
	}
	if failed > 0 {
		line.Failed = amount.Count(failed, "error")
	}
	return line
}
