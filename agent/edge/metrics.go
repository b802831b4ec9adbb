package edge

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"waypoint/api/apppb"
	"waypoint/rpc/session/usage"
)

// maxMeasured bounds the apps with metrics of their own. All further apps share one set of metrics,
// whose labels are empty.
const maxMeasured = usage.MaxTrafficApps

// Why the URL service could not pass on a request.
const (
	noInstanceReady = "no_instance_ready"
	tooManyWaiting  = "too_many_waiting"
	overloadedApp   = "overloaded"
	noAnswer        = "no_answer"
	notCopied       = "not_copied"  // The app has answered, but no copy of a volume has confirmed its writes.
	refused         = "refused"     // An instance could not be connected to, and the request was tried elsewhere.
	maintenance     = "maintenance" // Only access logs have this reason, because nothing has failed.
)

// metrics counts the requests at the URLs of apps. It implements prometheus.Collector.
type metrics struct {
	requests *prometheus.CounterVec
	failures *prometheus.CounterVec
	latency  *prometheus.HistogramVec
	copyWait *prometheus.HistogramVec
	ports    portVectors
	others   *appMetrics // shared by the apps beyond maxMeasured
}

// appMetrics holds the metrics of one app, so that a request can be counted without a lookup by labels.
type appMetrics struct {
	codes    [6]prometheus.Counter // by the status's first digit; 0 counts clients that left before the answer
	failures map[string]prometheus.Counter
	latency  prometheus.Observer
	copyWait func() prometheus.Observer // Only the apps whose answers wait get this metric.
}

func newMetrics() *metrics {
	m := &metrics{
		ports: newPortVectors(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waypoint_url_requests_total",
			Help: "Requests at an app's URLs, by the answer's status; `none` if the client left before there was one.",
		}, []string{"project", "app", "workspace", "code"}),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "waypoint_url_failures_total",
			Help: "Requests that could not be passed on to an instance, by reason. `refused` ones were tried elsewhere.",
		}, []string{"project", "app", "workspace", "reason"}),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "waypoint_url_latency_seconds",
			Help:    "Time from a request at an app's URLs until its answer began.",
			Buckets: usage.LatencyBounds(),
		}, []string{"project", "app", "workspace"}),
		copyWait: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "waypoint_url_copy_wait_seconds",
			Help:    "Time for which an answer at an app's URLs has waited for the copies of volumes.",
			Buckets: []float64{.005, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		}, []string{"project", "app", "workspace"}),
	}
	// An app gets its own series when an answer first waits. The shared series shows the metric before that.
	m.copyWait.WithLabelValues("", "", "")
	return m
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(descs chan<- *prometheus.Desc) {
	m.requests.Describe(descs)
	m.failures.Describe(descs)
	m.latency.Describe(descs)
	m.copyWait.Describe(descs)
	for _, vector := range m.ports.all() {
		vector.Describe(descs)
	}
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(samples chan<- prometheus.Metric) {
	m.requests.Collect(samples)
	m.failures.Collect(samples)
	m.latency.Collect(samples)
	m.copyWait.Collect(samples)
	for _, vector := range m.ports.all() {
		vector.Collect(samples)
	}
}

// add returns the metrics of a new app. The edge already knows knownApps other apps.
func (m *metrics) add(ref *apppb.Ref, knownApps int) *appMetrics {
	if knownApps < maxMeasured {
		return m.newApp(ref)
	}
	if m.others == nil {
		m.others = m.newApp(nil)
	}
	return m.others
}

func (m *metrics) newApp(ref *apppb.Ref) *appMetrics {
	project, app, workspace := ref.GetProject(), ref.GetApp(), ref.GetWorkspace()
	a := &appMetrics{
		failures: map[string]prometheus.Counter{},
		latency:  m.latency.WithLabelValues(project, app, workspace),
		copyWait: sync.OnceValue(func() prometheus.Observer {
			return m.copyWait.WithLabelValues(project, app, workspace)
		}),
	}
	for i, code := range []string{"none", "1xx", "2xx", "3xx", "4xx", "5xx"} {
		a.codes[i] = m.requests.WithLabelValues(project, app, workspace, code)
	}
	for _, reason := range []string{noInstanceReady, tooManyWaiting, overloadedApp, noAnswer, notCopied, refused} {
		a.failures[reason] = m.failures.WithLabelValues(project, app, workspace, reason)
	}
	return a
}

// remove removes the metrics of an app that is gone.
func (m *metrics) remove(ref *apppb.Ref) {
	labels := prometheus.Labels{"project": ref.GetProject(), "app": ref.GetApp(), "workspace": ref.GetWorkspace()}
	m.requests.DeletePartialMatch(labels)
	m.failures.DeletePartialMatch(labels)
	m.latency.DeletePartialMatch(labels)
	m.copyWait.DeletePartialMatch(labels)
}

// observe counts an answered request. The failure says why no app has answered, and is empty if an app has.
func (a *appMetrics) observe(answer *answer, failure string) {
	a.codes[min(answer.status/100, 5)].Inc()
	if answer.status != 0 {
		a.latency.Observe(answer.began.Sub(answer.started).Seconds())
	}
	if answer.copyWait > 0 {
		a.copyWait().Observe(answer.copyWait.Seconds())
	}
	if failure != "" && failure != maintenance {
		a.failures[failure].Inc()
	}
}
