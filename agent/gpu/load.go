package gpu

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/model"
	"rcd/wire"
)

// Load is the current use of a GPU, and its state in the last read of the agent.
type Load struct {
	probe.Use
	probe.State
}

// Loads returns the load of each GPU that responds, by device. It returns soon after ctx ends.
func (h *Health) Loads(ctx context.Context) map[string]Load {
	loads := map[string]Load{}
	var wait sync.WaitGroup
	for _, device := range h.names {
		if !h.Watches(device) {
			continue
		}
		wait.Go(func() {
			use, err := h.lib.Use(ctx, h.devices.UUID(device))
			if err != nil {
				return // the log and the state of the device show the reason
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			load := Load{Use: use}
			if s := h.of(device); s.looked && time.Since(s.read) < maxBetween {
				load.State = s.last
			}
			loads[device] = load
		})
	}
	wait.Wait()
	return loads
}

// Uses returns the load of devices of a host for clients, without those that are no GPUs or do not respond.
func (h *Health) Uses(ctx context.Context, host string, devices []string) []wire.GPUUse {
	loads, all := h.Loads(ctx), []wire.GPUUse{}
	for _, device := range devices {
		load, responds := loads[device]
		if !responds { // a simulated device is not in the library
			h.mu.Lock()
			if s := h.gpus[device]; s != nil && s.looked && time.Since(s.read) < maxBetween {
				load.State = s.last
				if slices.Contains(h.simulated, device) {
					load.UsedBytes, load.TotalBytes = s.memory.used, s.memory.size
				}
			}
			h.mu.Unlock()
		}
		use := wire.GPUUse{Device: model.DeviceID(host, device), MemoryUsed: load.UsedBytes, MemorySize: load.TotalBytes}
		if load.Measured {
			use.Utilization = new(int(math.Round(100 * load.Utilization)))
		}
		if load.Measured || load.TotalBytes > 0 {
			all = append(all, use)
		}
	}
	return all
}

// freshFor is how long a reading counts as current. A GPU without a job is read every StateEvery.
const freshFor = StateEvery * 3 / 2

// Latest returns the current readings by the name of the device. It does not call the driver, and omits what
// the driver has not reported recently.
func (h *Health) Latest() map[string]wire.GPULoad {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]wire.GPULoad{}
	for device, s := range h.gpus {
		var load wire.GPULoad
		if s.last.Measured && time.Since(s.read) < freshFor {
			load.Utilization = new(int(math.Round(100 * min(max(s.last.Utilization, 0), 1))))
		}
		if s.memory.size > 0 && time.Since(s.memoryRead) < freshFor {
			load.MemoryUsed, load.MemorySize = new(s.memory.used), s.memory.size
		}
		if !s.lost && load != (wire.GPULoad{}) {
			all[device] = load
		}
	}
	return all
}
