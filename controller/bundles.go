package controller

import (
	"context"
	"net/http"

	"rcd/controller/api"
	"rcd/controller/bundling"
	"rcd/controller/copies"
	"rcd/internal/metrics"
)

// defaultBundleSpace limits the disk space for bundles (uploaded projects and stored job results)
// if Config.BundleSpace is nil.
var defaultBundleSpace = copies.Limit{Percent: 20}

func (c Config) bundleSpace() copies.Limit {
	if c.BundleSpace == nil {
		return defaultBundleSpace
	}
	return *c.BundleSpace
}

// backend implements api.Backend by combining the controller with its store of bundles (uploaded
// projects and job results). It is a separate type so that Controller does not export the bundle
// methods.
type backend struct {
	*Controller
	api.BundleBackend
}

func (c *Controller) backend() api.Backend { return backend{c, c.bundles} }

func (p parts) Table() bundling.Table { return p.View() }

func (p parts) CurrentTable(ctx context.Context) (bundling.Table, error) {
	view, _, err := p.c.Read(ctx, api.ReadOptions{})
	return view, err
}

func (p parts) IsLeader() bool { return p.c.Leader().Self }

func (p parts) Voters() []string { return p.c.voters() }

func (p parts) IsTieBreaker(node string) bool {
	m := p.c.member(node)
	return m != nil && m.TieBreaker
}

func (p parts) Peer(node string) http.RoundTripper { return p.c.peerClient.To(node) }

var (
	metricBundles       = metrics.Gauge("rc_bundles_bytes", "Size of the stored files of jobs.")
	metricBundleLimit   = metrics.Gauge("rc_bundles_limit_bytes", "Maximum size of the stored files of jobs.")
	metricBundlesNeeded = metrics.Gauge("rc_bundles_needed", "Bundles of jobs that have not ended.")
	metricBundlesAtRisk = metrics.Gauge("rc_bundles_at_risk", "Needed bundles and results of finished jobs that are on fewer than a majority of the controllers.")
)

func (c *Controller) bundleMetrics(emit metrics.Emit) {
	if usage, ok := c.bundles.Usage(); ok {
		emit(metricBundles, float64(usage.Bytes))
		emit(metricBundleLimit, float64(usage.Limit))
	}
	if c.Leader().Self {
		needed, atRisk := c.bundles.Needed()
		emit(metricBundlesNeeded, float64(needed))
		emit(metricBundlesAtRisk, float64(atRisk))
	}
}
