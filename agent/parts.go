package agent

import (
	"context"

	"rcd/agent/container"
	"rcd/agent/gpu"
	"rcd/agent/internal/enginehealth"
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
