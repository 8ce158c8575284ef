// Package metrics exposes the metrics of a process to Prometheus. rc must not import it, because the client
// library would delay its start.
//
// Most values are read at each scrape (Metric). Histograms and counters are for events that leave no state.
package metrics
