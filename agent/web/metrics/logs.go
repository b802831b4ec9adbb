package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"waypoint/api/clusterpb"
)

// logs returns the metrics of this node's log history and log drains. A history or a log drain that is off has
// no values.
func (c Config) logs() []family {
	type historyValue func(*clusterpb.LogHistoryStatus) uint64
	history := func(name, help string, kind prometheus.ValueType, value historyValue) family {
		return family{prometheus.NewDesc(name, help, nil, nil), kind, func(emit emit) {
			if status := c.Logs().GetHistory(); status != nil {
				emit(float64(value(status)))
			}
		}}
	}
	drains := func(name, help string, kind prometheus.ValueType, value func(*clusterpb.LogDrainStatus) uint64) family {
		return family{prometheus.NewDesc(name, help, []string{"drain"}, nil), kind, func(emit emit) {
			for _, status := range c.Logs().GetDrains() {
				emit(float64(value(status)), status.GetName())
			}
		}}
	}
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	return []family{
		history("waypoint_log_history_bytes", "Size of the log history on this node's disk.",
			gauge, (*clusterpb.LogHistoryStatus).GetBytes),
		history("waypoint_log_history_lost_lines_total", "Log lines that this node could not write to its history.",
			counter, (*clusterpb.LogHistoryStatus).GetLostLines),
		history("waypoint_log_history_uncopied_lines_total", "Log lines of which no other node has taken a copy.",
			counter, (*clusterpb.LogHistoryStatus).GetUncopiedLines),
		drains("waypoint_log_drain_sent_lines_total", "Log lines that the target of a drain has taken.",
			counter, (*clusterpb.LogDrainStatus).GetSentLines),
		drains("waypoint_log_drain_waiting_lines", "Log lines in the buffer of a drain.",
			gauge, (*clusterpb.LogDrainStatus).GetWaitingLines),
		drains("waypoint_log_drain_lost_lines_total",
			"Log lines that did not fit into the buffer of a drain, or that its target has rejected.",
			counter, (*clusterpb.LogDrainStatus).GetLostLines),
	}
}
