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

// Loads returns the load of each GPU that responds, by device. A part has only the memory of its
// lease, from the last sample. Loads returns soon after ctx ends.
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
			s := h.of(device)
			if s.looked && time.Since(s.read) < maxBetween {
				load.State = s.last
			}
			loads[device] = load
			for _, t := range s.tenancies {
				if m := s.memoryOf(t); t.parts > 1 && m.size > 0 && h.isCurrent(t) {
					loads[t.name] = Load{Use: probe.Use{UsedBytes: m.used, TotalBytes: m.size}}
				}
			}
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
			card, parts := h.devices.Card(device)
			if s := h.gpus[card]; s != nil && s.looked && time.Since(s.read) < maxBetween {
				if parts == 1 {
					load.State = s.last
				}
				if slices.Contains(h.simulated, card) {
					m := s.memoryOf(h.on(device))
					load.UsedBytes, load.TotalBytes = m.used, m.size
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
	for _, s := range h.gpus {
		for _, t := range s.tenancies {
			var load wire.GPULoad
			if s.last.Measured && t.parts == 1 && time.Since(s.read) < freshFor {
				load.Utilization = new(int(math.Round(100 * min(max(s.last.Utilization, 0), 1))))
			}
			if m := s.memoryOf(t); m.size > 0 && time.Since(s.memoryRead) < freshFor {
				load.MemoryUsed, load.MemorySize = new(m.used), m.size
			}
			if !s.lost && h.isCurrent(t) && load != (wire.GPULoad{}) {
				all[t.name] = load
			}
		}
	}
	return all
}
