// Package metrics exposes the metrics of a process to Prometheus. The rc command must not import
// it, because initializing the Prometheus client library would slow down the command's startup.
//
// Most values are read from the current state at each scrape (see Metric). Histograms and counters
// record events that cannot be derived from that state afterwards.
package metrics
