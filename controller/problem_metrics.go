package controller

import (
	"cmp"
	"context"
	"strings"

	"rcd/internal/metrics"
	"rcd/wire"
)

var metricProblems = metrics.Gauge("rc_problems", "Problems that rc status lists; absent if there are none. Minor problems do not affect health.",
	"code", "subject", "impact", "part_of")

func (c *Controller) problemMetrics(ctx context.Context, emit metrics.Emit) {
	counts := map[[4]string]int{} // a duplicate series would fail the scrape
	for _, p := range c.exportedProblems(ctx) {
		subject := cmp.Or(strings.TrimSpace(p.Controller+" "+p.Peer), p.Host, p.Service, p.Rack, p.Subject)
		impact := "major"
		if p.Minor() {
			impact = "minor"
		}
		counts[[4]string{p.Code, subject, impact, p.PartOf}]++
	}
	for labels, n := range counts {
		emit(metricProblems, float64(n), labels[:]...)
	}
}

// exportedProblems returns the problems to export as metrics. Only the leader exports the cluster's
// problems, so that each is counted once. Any controller that knows of no working leader exports
// no_leader.
func (c *Controller) exportedProblems(ctx context.Context) []wire.Problem {
	switch leader := c.Leader(); {
	case leader.Self:
		if found, err := c.findings(ctx); err == nil {
			return found.All
		}
	case leader.ID != "":
		return nil
	}
	return []wire.Problem{{Code: "no_leader"}}
}
