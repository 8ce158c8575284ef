package sim

import (
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// leaveMemory lets the jobs of every seventh lease leave memory on their first device for a while.
func (h *host) leaveMemory(j *job, o *model.Outcome) {
	if j.key.Lease%7 != 0 || len(j.devices) == 0 || o.End != model.EndExited {
		return
	}
	if h.cleanAt == nil {
		h.cleanAt = map[string]time.Duration{}
	}
	h.cleanAt[j.devices[0]] = h.w.now + 25*time.Second
	o.Faults = append(o.Faults, model.Fault{Device: j.devices[0], Detail: "900 MiB in use", Check: model.CheckLeftovers})
}

// passed returns the checks that pass on a device.
func (h *host) passed(device string) []model.PassedCheck {
	if h.w.now < h.cleanFrom(device) {
		return nil
	}
	return []model.PassedCheck{{Device: device, Check: model.CheckLeftovers}}
}

// checked reports whether the entry proves that a device is clean, and leftovers were its only fault.
func (s *step) checked(was *model.Device) bool {
	other := func(f model.Fault) bool { return f.Check != model.CheckLeftovers }
	onlyLeftovers := was.Reason == model.ReasonFault && !slices.ContainsFunc(was.Faults, other)
	return onlyLeftovers && (s.proven(was.Host) || !was.NeedsProof) &&
		has(s, func(b *command.Recover) bool {
			return b.Host == was.Host && slices.Contains(b.Passed, model.PassedCheck{Device: was.Name, Check: model.CheckLeftovers})
		})
}
