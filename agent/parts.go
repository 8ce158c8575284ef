package agent

import (
	"context"
	"time"

	"rcd/agent/container"
	"rcd/agent/gpu"
	"rcd/agent/internal/enginehealth"
	"rcd/agent/shim"
	"rcd/model"
)

// The background parts reach the agent only through the types of this file. DESIGN.md has the order
// of their locks.

// engineHost implements enginehealth.Host.
type engineHost struct{ *agent }

func (engineHost) FindEngine(ctx context.Context) (container.Engine, error) {
	return container.Find(ctx)
}

// Trial returns a trial with the NVIDIA GPUs of devices. Their other files are left out, because a missing one
// concerns one device.
func (a engineHost) Trial(engine container.Engine, devices []string) enginehealth.Trial {
	t := container.Trial{Engine: engine, Options: a.settings().ContainerOptions, Dir: a.config.DataDir}
	if len(devices) == 0 {
		return t
	}
	access := a.access(a.ctx, devices, gpu.InContainer, true)
	if t.GPUs = access.ToolkitNames; !engine.Podman {
		t.Devices = access.ToolkitFiles
	}
	return t
}

func (a engineHost) Report(lack *model.Inability) {
	if a.deps.Containers {
		a.reportInability(model.AbilityContainers, lack)
	}
}

// retentionHost implements retention.Host.
type retentionHost struct{ *agent }

func (a retentionHost) Records() ([]model.JobRef, error) {
	keys, err := a.jobKeys()
	refs := make([]model.JobRef, len(keys))
	for i, k := range keys {
		refs[i] = k.ref()
	}
	return refs, err
}

func (a retentionHost) Dir(r model.JobRef) string { return a.dirOf(key{r.Job, r.Lease}) }

func (a retentionHost) Remove(r model.JobRef) error {
	a.at(atRemoving)
	return shim.RemoveDir(a.Dir(r))
}

func (a retentionHost) Limits() (records int, bytes int64) {
	now := a.settings()
	return now.KeepJobs, now.KeepBytes
}

func (a retentionHost) MarkFiles(job uint64, end time.Time) { a.markFiles(job, end) }

func (a retentionHost) WakeFiles() { a.wakeFiles() }
