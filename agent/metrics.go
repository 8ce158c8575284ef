package agent

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"rcd/internal/metrics"
	"rcd/model"
)

// The metrics of an agent. Only GPUs have a label for their job, because the number of values must stay small.
var (
	metricInfo     = metrics.Gauge("rc_agent_info", "1, with the host and the version of the agent.", "host", "version")
	metricContact  = metrics.Gauge("rc_agent_leader_contact_age_seconds", "Time since the last message of a leader; missing before the first one.")
	metricJobs     = metrics.Gauge("rc_agent_jobs", "Jobs on the host. Ended ones wait until the leader has their result.", "phase")
	metricActivity = metrics.Gauge("rc_gpu_utilization_ratio", "Utilisation of a GPU in its last sample, which is at most 30 s old.", "device", "job_id")
	metricUsed     = metrics.Gauge("rc_gpu_memory_used_bytes", "Memory in use on a GPU.", "device", "job_id")
	metricMemory   = metrics.Gauge("rc_gpu_memory_size_bytes", "Memory of a GPU.", "device")
	metricErrors   = metrics.Total("rc_gpu_memory_errors_total", "Uncorrectable memory errors of a GPU since its driver was loaded.", "device")

	// Parts have their own metrics, so that a sum over GPUs counts their memory only once.
	metricPartUsed  = metrics.Gauge("rc_gpu_part_memory_used_bytes", "Memory in use by the lease on a part of a GPU.", "device", "job_id")
	metricPartLimit = metrics.Gauge("rc_gpu_part_memory_limit_bytes", "Memory limit of a part of a GPU.", "device")
)

// Limits of a scrape. Prometheus waits 10 s by default.
const (
	gpuReadTimeout = 3 * time.Second
	scrapeTimeout  = 10 * time.Second
)

// openMetrics serves the metrics until the agent stops. Errors are only logged, because jobs do not need them.
func (a *agent) openMetrics() {
	if a.config.Metrics == "" {
		return
	}
	l, err := net.Listen("tcp", a.config.Metrics)
	if err != nil {
		a.log.Error("cannot serve metrics; correct the key metrics of the configuration and restart the agent (jobs keep running)", "err", err)
		return
	}
	a.serveMetrics(l)
}

func (a *agent) serveMetrics(l net.Listener) {
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", metrics.New().Handler(a.log, a.readMetrics))
	server := &http.Server{
		Handler: routes, ReadTimeout: scrapeTimeout, WriteTimeout: scrapeTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
		BaseContext: func(net.Listener) context.Context { return a.ctx },
		ErrorLog:    slog.NewLogLogger(a.log.Handler(), slog.LevelDebug),
	}
	a.wait.Go(func() {
		if err := server.Serve(l); a.ctx.Err() == nil {
			a.log.Error("metrics are no longer served; restart the agent (jobs keep running)", "err", err)
		}
	})
	a.wait.Go(func() {
		<-a.ctx.Done()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), time.Second)
		defer cancel()
		_ = server.Shutdown(ctx) // waits for scrapes, which end with a.ctx
		_ = server.Close()
	})
}

func (a *agent) readMetrics(r *http.Request, emit metrics.Emit) {
	ctx, cancel := context.WithTimeout(r.Context(), gpuReadTimeout)
	defer cancel()
	s := a.status()
	emit(metricInfo, 1, s.Host, s.Build)
	if !s.LeaderHeard.IsZero() {
		emit(metricContact, time.Since(s.LeaderHeard).Seconds())
	}
	phases, holders := map[string]int{"starting": 0, "running": 0, "ended": 0}, map[string]string{}
	for _, j := range s.Jobs {
		phases[j.Phase]++
		if j.Phase == "running" && j.Hold == "" { // the devices of a job inside a hold belong to the hold
			for _, device := range j.Devices {
				holders[device] = j.Job
			}
		}
	}
	for phase, n := range phases {
		emit(metricJobs, float64(n), phase)
	}
	for name, load := range a.health.Loads(ctx) {
		device, job := model.DeviceID(s.Host, name), holders[name]
		if a.gpus.IsPart(name) {
			emit(metricPartUsed, float64(load.UsedBytes), device, job)
			emit(metricPartLimit, float64(load.TotalBytes), device)
			continue
		}
		if load.Measured {
			emit(metricActivity, load.Utilization, device, job)
		}
		if load.TotalBytes > 0 {
			emit(metricUsed, float64(load.UsedBytes), device, job)
			emit(metricMemory, float64(load.TotalBytes), device)
		}
		emit(metricErrors, float64(load.Uncorrected), device)
	}
}
