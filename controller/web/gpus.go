package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/wire"
)

const (
	// gpuTimeout limits how long a page waits for the use of GPUs.
	gpuTimeout = time.Second
	// maxChartHosts limits the hosts of a job whose GPUs one page shows. Each host has its own page.
	maxChartHosts = 4
)

// gpuPanel is the part of a job's page with the use of its GPUs.
type gpuPanel struct {
	Hosts []gpuHost // those with something to show
	More  int       // hosts that are left out
}

func (p gpuPanel) charts() (all []gpuChart) {
	for _, h := range p.Hosts {
		all = append(all, h.Charts...)
	}
	return all
}

// Drawn reports whether a GPU has a history.
func (p gpuPanel) Drawn() bool {
	return slices.ContainsFunc(p.charts(), func(c gpuChart) bool { return c.Ticks != nil })
}

// HasUtilization reports whether a history includes utilization, which a part of a GPU lacks.
func (p gpuPanel) HasUtilization() bool {
	return slices.ContainsFunc(p.charts(), func(c gpuChart) bool { return c.Mean != nil })
}

// HasGaps reports whether a history has a gap.
func (p gpuPanel) HasGaps() bool {
	return slices.ContainsFunc(p.charts(), func(c gpuChart) bool { return c.Gaps != nil })
}

// Size returns the class for the number of charts.
func (p gpuPanel) Size() string {
	switch count := len(p.charts()); {
	case count <= 1:
		return "one"
	case count <= 3:
		return "few"
	}
	return "many"
}

// gpuHost has the GPUs of a job on one host.
type gpuHost struct {
	Name   string
	Note   string // why there is no history
	SoFar  *wire.Used
	Charts []gpuChart
}

// gpuPanel requests the use of the GPUs of a job from its hosts. One that does not respond delays no other.
func (v *visit) gpuPanel(ctx context.Context, view *wire.JobView) gpuPanel {
	jobs := view.Ranks
	if len(jobs) == 0 {
		jobs = []wire.Job{view.Job}
	}
	p := gpuPanel{More: max(len(jobs)-maxChartHosts, 0)}
	own := max(slices.IndexFunc(jobs, func(j wire.Job) bool { return j.ID == view.Job.ID }), 0)
	jobs = jobs[min(own, p.More):][:len(jobs)-p.More]

	var length time.Duration // of all charts, so that they can be compared
	for _, j := range jobs {
		length = max(length, v.runtime(&j))
	}
	hosts := make([]gpuHost, len(jobs))
	var wait sync.WaitGroup
	for i, j := range jobs {
		if j.StartedAt != nil {
			wait.Go(func() { hosts[i] = v.gpuHost(ctx, &j, length) })
		}
	}
	wait.Wait()
	for _, h := range hosts {
		if len(h.Charts) > 0 || h.Note != "" {
			p.Hosts = append(p.Hosts, h)
		}
	}
	return p
}

// runtime returns how long a job has run.
func (v *visit) runtime(j *wire.Job) time.Duration {
	if j.StartedAt == nil {
		return 0
	}
	return cmp.Or(timeOf(j.FinishedAt), v.now()).Sub(*j.StartedAt)
}

func (v *visit) gpuHost(ctx context.Context, j *wire.Job, length time.Duration) gpuHost {
	var now []wire.GPUUse
	var wait sync.WaitGroup
	if j.State == "running" {
		wait.Go(func() { now, _ = v.GPUs(ctx, j.ID) }) // the history shows whether the host responds
	}
	history, err := v.GPUHistory(ctx, j.ID)
	wait.Wait()

	h := gpuHost{Name: hostOfDevice(j.DeviceID), SoFar: wire.UsedSoFar(now)}
	refused, isRefusal := errors.AsType[*client.APIError](err)
	switch {
	case isRefusal && refused.Status == http.StatusNotFound:
	case err != nil:
		h.Note = "waiting for " + cmp.Or(h.Name, "the host") + " to report its GPU use"
	case history.Missing != wire.HistoryNotMeasured:
		h.Note = history.Message
		step := time.Duration(max(history.StepSeconds, 1)) * time.Second
		for _, series := range history.GPUs {
			h.Charts = append(h.Charts, chartOf(series, step, length))
		}
	}
	for _, use := range now {
		i := slices.IndexFunc(h.Charts, func(c gpuChart) bool { return c.Device == use.Device })
		if i < 0 {
			i, h.Charts = len(h.Charts), append(h.Charts, gpuChart{Device: use.Device})
		}
		h.Charts[i].Now = &use
	}
	if len(h.Charts) > 0 {
		h.Name = hostOfDevice(h.Charts[0].Device)
	}
	return h
}
