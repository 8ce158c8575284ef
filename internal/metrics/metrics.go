package metrics

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Set contains the metrics of a process. Its methods may be called concurrently.
type Set struct{ registry *prometheus.Registry }

// New returns a set with the metrics of the process and of the Go runtime.
func New() *Set {
	s := &Set{prometheus.NewRegistry()}
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return s
}

// Histogram counts durations. Observe never blocks and may be called concurrently.
type Histogram struct{ of prometheus.Histogram }

// Histogram adds a histogram. The bounds of its buckets are in ascending order.
func (s *Set) Histogram(name, help string, bounds ...time.Duration) Histogram {
	options := prometheus.HistogramOpts{Name: name, Help: help}
	for _, b := range bounds {
		options.Buckets = append(options.Buckets, b.Seconds())
	}
	h := prometheus.NewHistogram(options)
	s.registry.MustRegister(h)
	return Histogram{h}
}

// Observe counts a duration.
func (h Histogram) Observe(d time.Duration) { h.of.Observe(d.Seconds()) }

// Counter counts events by the value of a label.
type Counter struct{ of *prometheus.CounterVec }

// Counter adds a counter, with 0 for each of the values.
func (s *Set) Counter(name, help, label string, values ...string) Counter {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	for _, value := range values {
		c.WithLabelValues(value)
	}
	s.registry.MustRegister(c)
	return Counter{c}
}

// Count counts one event.
func (c Counter) Count(value string) { c.of.WithLabelValues(value).Inc() }

// Metric is a metric whose values are read at each scrape.
type Metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// Gauge describes a value that can decrease.
func Gauge(name, help string, labels ...string) Metric {
	return Metric{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue}
}

// Total describes a value that never decreases, except after a restart.
func Total(name, help string, labels ...string) Metric {
	return Metric{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue}
}

// Emit returns a value of a metric for a scrape, with the values of its labels in order. A scrape has at
// most one value for the same labels.
type Emit func(m Metric, value float64, labels ...string)

// Handler serves the metrics of s, and those that read emits for the request. It is called once for each
// request.
func (s *Set) Handler(logger *slog.Logger, read func(*http.Request, Emit)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now := prometheus.NewRegistry()
		now.MustRegister(reader(func(emit Emit) { read(r, emit) }))
		promhttp.HandlerFor(prometheus.Gatherers{s.registry, now}, promhttp.HandlerOpts{
			ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
			// Otherwise one wrong value would hide all others.
			ErrorHandling: promhttp.ContinueOnError,
		}).ServeHTTP(w, r)
	})
}

// reader is a prometheus.Collector.
type reader func(Emit)

// Describe implements prometheus.Collector. Without descriptions, values are checked when they are read.
func (reader) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (read reader) Collect(to chan<- prometheus.Metric) {
	read(func(m Metric, value float64, labels ...string) {
		for i, label := range labels {
			labels[i] = strings.ToValidUTF8(label, "?")
		}
		to <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
	})
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
