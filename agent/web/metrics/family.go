package metrics

import "github.com/prometheus/client_golang/prometheus"

// emit adds a sample with the values of the family's labels.
type emit func(value float64, labels ...string)

// family is a metric whose samples are read for each request.
type family struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(emit)
}

// gauges returns a metric whose values can fall.
func gauges(name, help string, read func(emit), labels ...string) family {
	return family{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue, read}
}

// gauge returns a metric with one value that can fall.
func gauge(name, help string, read func() float64) family {
	return gauges(name, help, func(emit emit) { emit(read()) })
}

// counter returns a metric with one value that only grows while the node runs.
func counter(name, help string, read func() uint64) family {
	emitValue := func(emit emit) { emit(float64(read())) }
	return family{prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, emitValue}
}

// Describe implements prometheus.Collector.
func (f family) Describe(descs chan<- *prometheus.Desc) { descs <- f.desc }

// Collect implements prometheus.Collector.
func (f family) Collect(samples chan<- prometheus.Metric) {
	f.read(func(value float64, labels ...string) {
		samples <- prometheus.MustNewConstMetric(f.desc, f.kind, value, labels...)
	})
}

func number(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}
