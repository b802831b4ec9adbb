package edge

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"waypoint/api/portpb"
)

// Why a connection at a TCP port was refused, besides the reasons that requests have too.
const (
	notAllowed         = "not_allowed"
	tooManyConnections = "too_many_connections"
)

// portVectors counts the connections at the TCP ports of apps.
type portVectors struct {
	connections *prometheus.CounterVec
	failures    *prometheus.CounterVec
	bytes       *prometheus.CounterVec
	open        *prometheus.GaugeVec
}

// portMetrics holds the metrics of one port.
type portMetrics struct {
	connections    prometheus.Counter
	failures       map[string]prometheus.Counter
	received, sent prometheus.Counter
	open           prometheus.Gauge
}

func newPortVectors() portVectors {
	labels := func(more ...string) []string { return append([]string{"project", "app", "workspace", "port"}, more...) }
	v := portVectors{
		connections: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waypoint_port_connections_total",
			Help: "Connections at an app's TCP port that were passed on to an instance.",
		}, labels()),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waypoint_port_failures_total",
			Help: "Connections at an app's TCP port that the server has refused or reset, by reason.",
		}, labels("reason")),
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waypoint_port_bytes_total",
			Help: "Bytes that were `received` from and `sent` to the clients of an app's TCP port.",
		}, labels("direction")),
		open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "waypoint_port_open_connections",
			Help: "Connections between the clients of an app's TCP port and its instances.",
		}, labels()),
	}
	v.add(nil) // These series show the metrics before any app has a port.
	return v
}

func (v portVectors) all() []*prometheus.MetricVec {
	return []*prometheus.MetricVec{v.connections.MetricVec, v.failures.MetricVec, v.bytes.MetricVec, v.open.MetricVec}
}

// add returns the metrics of a claim's port. Without a claim, the labels are empty.
func (v portVectors) add(claim *portpb.Claim) *portMetrics {
	port := ""
	if claim != nil {
		port = strconv.Itoa(int(claim.GetNumber()))
	}
	app := claim.GetApp()
	values := func(more ...string) []string {
		return append([]string{app.GetProject(), app.GetApp(), app.GetWorkspace(), port}, more...)
	}
	m := &portMetrics{
		connections: v.connections.WithLabelValues(values()...),
		failures:    map[string]prometheus.Counter{},
		received:    v.bytes.WithLabelValues(values("received")...),
		sent:        v.bytes.WithLabelValues(values("sent")...),
		open:        v.open.WithLabelValues(values()...),
	}
	for _, reason := range []string{notAllowed, tooManyConnections, noInstanceReady, noAnswer, notCopied} {
		m.failures[reason] = v.failures.WithLabelValues(values(reason)...)
	}
	return m
}

// remove removes the metrics of a port that was closed.
func (v portVectors) remove(number uint32) {
	for _, vector := range v.all() {
		vector.DeletePartialMatch(prometheus.Labels{"port": strconv.Itoa(int(number))})
	}
}
