package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"rcd/agent"
	"rcd/agent/probe"
	"rcd/cmd/rcd/internal/cuda"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// trialsAtOnce is small, because the driver creates one context at a time, and a host can have 56 MIG
	// instances.
	trialsAtOnce = 4
	// leasesEvery is the interval at which a trial checks that its GPU is still free.
	leasesEvery = 100 * time.Millisecond
)

// cuda runs a trial on each free NVIDIA GPU.
func (h *host) cuda(ctx context.Context) Line {
	if line, is := h.withoutGPUs(); is {
		return line
	}
	devices, err := inTime(ctx, func(ctx context.Context) ([]agent.JobPreview, error) {
		return agent.PreviewJobs(ctx, h.config, scanned(h.scan))
	})
	if err != nil {
		return Line{Status: Skipped, Text: "cannot list the devices: " + err.Error()}
	}
	gpus := slices.DeleteFunc(slices.Clone(devices), func(d agent.JobPreview) bool { return d.UUID == "" || probe.IsAMD(d.UUID) })
	if len(gpus) == 0 {
		return h.withoutTrials()
	}
	var all []finding
	for batch := range slices.Chunk(gpus, trialsAtOnce) {
		hung := slices.ContainsFunc(all, func(f finding) bool { return f.hung })
		found := make([]finding, len(batch))
		var wait sync.WaitGroup
		for i, d := range batch {
			if hung { // each further trial might leave a process that cannot be killed
				found[i] = skipped(d, "the driver hangs")
			} else {
				wait.Go(func() { found[i] = h.tryCUDA(ctx, d, devices) })
			}
		}
		wait.Wait()
		all = append(all, found...)
	}
	return summarize(all)
}

// withoutTrials returns the line of a host on which no device is a usable NVIDIA GPU.
func (h *host) withoutTrials() Line {
	gpus, _ := h.scan()
	onlyAMD := len(gpus) > 0 && !slices.ContainsFunc(gpus, func(g probe.GPU) bool { return !probe.IsAMD(g.UUID) })
	if onlyAMD || !h.needsGPUs() {
		return ok("not needed: no device is an NVIDIA GPU")
	}
	return Line{Status: Skipped, Text: "requires a usable NVIDIA GPU"}
}

// tryCUDA runs a trial on the GPU of d, if that is free. devices are all those of the host.
func (h *host) tryCUDA(ctx context.Context, d agent.JobPreview, devices []agent.JobPreview) finding {
	agentRuns, err := h.checkUnleased(ctx, d.Device, devices)
	if err != nil {
		return skipped(d, err.Error())
	}
	hasProcess, err := h.checkUnused(ctx, d)
	if err != nil {
		return skipped(d, err.Error())
	}

	// A new lease stops the trial, so that neither the job nor a verify script finds it on the GPU.
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		for clock.Sleep(ctx, leasesEvery) == nil {
			if _, err := h.checkUnleased(ctx, d.Device, devices); err != nil {
				cancel(err)
			}
		}
	})

	trial := cuda.Trial{
		Target: cuda.Target{UUID: d.UUID, Parent: d.Parent, SkipExclusive: agentRuns || hasProcess || d.Parts > 1},
		User:   d.Account.User, Env: d.Variables, Closed: d.Closed,
	}
	report := trial.Run(ctx)
	const libraryPath = "LD_LIBRARY_PATH"
	if path := os.Getenv(libraryPath); report.Result == cuda.NoLibrary && path != "" {
		trial.Env = append(slices.Clone(trial.Env), libraryPath+"="+path)
		if report = trial.Run(ctx); report.Result == cuda.Passed {
			return finding{device: d.Device, Line: Line{
				Status: Warning, Verdict: Failed, Text: "CUDA works only with the " + libraryPath + " of this command, which jobs do not inherit",
				Fix: "set it under env in agent.yaml, or add the directory of " + cuda.Library + " to /etc/ld.so.conf and run ldconfig",
			}}
		}
	}
	switch {
	case report.Result == cuda.NotRun && ctx.Err() != nil:
		return skipped(d, report.Text)
	case report.Result == cuda.Exclusive && d.Parts > 1:
		return finding{device: d.Device, Line: Line{
			Status: Warning, Text: "in exclusive compute mode, so only one of its parts can run a job at a time",
			Fix: "nvidia-smi -c DEFAULT -i " + d.UUID,
		}}
	case report.Result == cuda.Exclusive && agentRuns:
		return skipped(d, "in exclusive mode while the agent runs")
	case report.Result == cuda.Exclusive:
		return skipped(d, "in use, in exclusive mode")
	}
	return h.findingOf(d, report)
}

// checkUnleased returns an error if a device or one of its parts has a lease, or may have one. A job
// that has ended counts, because its GPU may not have been verified yet.
func (h *host) checkUnleased(ctx context.Context, device string, devices []agent.JobPreview) (agentRuns bool, err error) {
	status, err := inTime(ctx, func(ctx context.Context) (agent.Status, error) { return agent.StatusOf(ctx, h.config) })
	if err != nil {
		return false, fmt.Errorf("cannot read the leases: %w", err)
	}
	for _, job := range status.Jobs {
		if slices.ContainsFunc(job.Devices, func(name string) bool { return h.config.Card(name) == device }) {
			return false, errors.New("leased")
		}
		for _, name := range job.Devices {
			card := h.config.Card(name)
			if !model.IsSlot(name) && !slices.ContainsFunc(devices, func(d agent.JobPreview) bool { return d.Device == card }) {
				return false, fmt.Errorf("%s is leased, and is not in this configuration", name)
			}
		}
	}
	return status.PID != 0, nil
}

// checkUnused returns an error if a GPU is used outside rc, or may be. A desktop does not count.
func (h *host) checkUnused(ctx context.Context, d agent.JobPreview) (hasProcess bool, err error) {
	health, has := h.lib.(probe.Health)
	if !has {
		return false, errors.New("GPU usage is unknown")
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	use, err := health.Use(ctx, d.UUID)
	if err != nil {
		return false, fmt.Errorf("GPU usage is unknown: %w", err)
	}
	state, _ := health.State(ctx, d.UUID) // without it, the memory decides
	if state.Recovery != "" || state.RemapFailed {
		return false, errors.New("see the GPUs check")
	}
	if program := d.UsedBy(use, state); program != "" {
		return true, errors.New("in use by " + program)
	}
	return len(use.Processes) > 0, nil
}
