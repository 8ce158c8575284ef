package controller

import (
	"rcd/fsm"
	"rcd/internal/metrics"
	"rcd/model"
)

// Service metrics, which only the leader exports.
var (
	metricServices     = metrics.Gauge("rc_services", "Services by state.", "state")
	metricServiceState = metrics.Gauge("rc_service_state", "1 for the current state of each service.", "service", "state")
	metricFailedStarts = metrics.Gauge("rc_service_failed_starts", "Last starts of a service in a row that never became ready.", "service")
	metricUnready      = metrics.Gauge("rc_service_unready_seconds", "How long a service that was ready has failed its probes; 0 in the first minute.", "service")
)

func (c *Controller) serviceMetrics(view *fsm.View, emit metrics.Emit) {
	activity := c.serviceActivity(view)
	counts := map[model.ServiceState]int{}
	for _, s := range view.Services() {
		counts[s.State]++
		emit(metricServiceState, 1, s.Name, s.State.String())
		emit(metricFailedStarts, float64(s.FailedStarts), s.Name)
		emit(metricUnready, float64(activity[s.Name].FailingMS)/1000, s.Name)
	}
	for state := model.ServiceStopped; state <= model.ServiceFailed; state++ {
		emit(metricServices, float64(counts[state]), state.String())
	}
}
