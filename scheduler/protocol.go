package scheduler

import (
	"strconv"

	"rcd/model"
)

// Supports reports whether the agent of a device supports all options of a job.
func Supports(d *model.Device, spec *model.JobSpec) bool { return ProtocolOf(d) >= spec.HostProtocol() }

// ProtocolOf returns the protocol of the agent of a device.
func ProtocolOf(d *model.Device) int {
	text, _ := d.Label(model.ProtocolLabel)
	version, _ := strconv.Atoi(text) // an agent without the label is the oldest
	return version
}

// EnoughHostsSupport reports whether a job could run without any agent being upgraded, regardless
// of device states. Call Serves for the job's selector first.
func (s *Scheduler) EnoughHostsSupport(spec *model.JobSpec) bool {
	t, _ := s.targets.Get(spec.Selector)
	missing := max(spec.Hosts, 1)
	for _, h := range s.fleet.eachHost {
		n := 0
		for _, slot := range h.slots {
			if d := s.fleet.slots[slot].device; t.stable.has(slot) && max(spec.MaxRuntimeS, 0) <= allowedBy(d) && Supports(d, spec) {
				n++
			}
		}
		if n >= spec.PerHost() {
			if missing--; missing == 0 {
				return true
			}
		}
	}
	return false
}
