package gpu

import (
	"cmp"
	"slices"

	"rcd/agent/probe"
	"rcd/model"
)

// This file records what may have disturbed a job on its GPUs: clocks, throttling and other processes.

// listConditions gives a meter an entry for each NVIDIA GPU, so that its result shows what was not measured.
// The caller holds mu.
func (h *Health) listConditions(m *meter) {
	if m.Used.GPUs != nil {
		return
	}
	var all []model.GPUConditions
	for _, device := range m.Devices {
		if h.Watches(device) && !probe.IsAMD(h.devices.UUID(device)) {
			all = append(all, model.GPUConditions{Name: device})
		}
	}
	if len(all) > 0 {
		m.Used.GPUs = &all
	}
}

// changeConditions changes the entry of a device, if there is one. It replaces the list, because callers
// of Resources share it. The caller holds mu.
func (h *Health) changeConditions(m *meter, device string, change func(*model.GPUConditions)) {
	all := slices.Clone(m.Used.Conditions())
	i := slices.IndexFunc(all, func(c model.GPUConditions) bool { return c.Name == device })
	if i < 0 {
		return
	}
	disturbed := m.Used.Disturbed()
	change(&all[i])
	m.Used.GPUs = &all
	if m.Used.Disturbed() != disturbed {
		h.saveSoon()
	}
}

// addClocks adds a sample that counts for some seconds.
func addClocks(c *model.GPUConditions, now probe.Clocks, seconds uint32) {
	if now.LoadedMHz > 0 {
		c.MinMHz = min(cmp.Or(c.MinMHz, now.LoadedMHz), now.LoadedMHz)
		c.MaxMHz = max(c.MaxMHz, now.LoadedMHz)
	}
	if !now.HasReasons {
		return
	}
	c.SampledS += seconds
	if now.Power || now.Heat || now.Hardware || now.IdleSlowdown {
		c.ThrottledS += seconds
	}
	if now.Power {
		c.PowerS += seconds
	}
	if now.Heat {
		c.HeatS += seconds
	}
	if now.Hardware {
		c.HardwareS += seconds
	}
}

// meterNeighbors records, for each job on a part, the first job that it shared the GPU with. A
// neighbor disturbs a benchmark, but is expected, so it causes no warning. The caller holds mu.
func (h *Health) meterNeighbors(device string, use probe.Use, seen map[int]owner) {
	i := slices.IndexFunc(use.Processes, func(p probe.Process) bool { return seen[p.PID].Job != 0 && !seen[p.PID].Leased })
	if i < 0 {
		return
	}
	for _, m := range h.measuring(device) {
		if m.Shared {
			continue
		}
		m.Shared = true
		h.changeConditions(m, device, func(c *model.GPUConditions) {
			if c.Outside != model.OutsideSeen {
				c.Outsider = "job " + model.JobID(seen[use.Processes[i].PID].Job) + " on another part of the GPU"
			}
		})
		h.saveSoon()
	}
}

// minComputeBytes is less than a CUDA context takes, so a smaller process does not compute.
const minComputeBytes = 32 << 20

// isOfDesktop reports whether a process is like a browser or a compositor, which a workstation has
// during every job.
func isOfDesktop(p probe.Process) bool {
	tooSmallToCompute := p.UsedBytes > 0 && p.UsedBytes < minComputeBytes
	return p.Draws || tooSmallToCompute
}

// meterOutside takes the result of a read. Unlike for the label, a small process counts too: it can take
// any part of the GPU's time. A small process of a desktop is only named. The caller holds mu.
func (h *Health) meterOutside(device string, use probe.Use, seen map[int]owner, wsl bool) {
	found, who := model.OutsideNone, h.outsideOf(device).now
	if use.Unlisted || wsl {
		found = model.OutsideNotRead
	}
	var desktop outsider
	for _, p := range use.Processes {
		process := outsider{name: cmp.Or(printable(p.Command), "an unknown process"), pid: p.PID, bytes: p.UsedBytes}
		switch whose := seen[p.PID]; {
		case whose.Job != 0 || system[p.Command]:
		case whose.Leased:
			found = model.OutsideUnsure
		case isOfDesktop(p) && !whose.Stray:
			desktop = cmp.Or(desktop, process)
		default:
			who = cmp.Or(who, process)
		}
	}
	for _, m := range h.measuring(device) {
		h.changeConditions(m, device, func(c *model.GPUConditions) {
			if who != (outsider{}) && c.Outside != model.OutsideSeen {
				c.Outside, c.Outsider = model.OutsideSeen, who.String()
			}
			if desktop != (outsider{}) && c.Outsider == "" {
				c.Outsider = desktop.String()
			}
			c.Outside = max(c.Outside, found)
		})
	}
}
