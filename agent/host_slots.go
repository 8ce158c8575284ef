package agent

import (
	"slices"

	"rcd/agent/config"
	"rcd/agent/facts"
	"rcd/agent/orders"
	"rcd/model"
	"rcd/wire"
)

// A slot has leases, a fence and faults like a device. It is not in config.Devices, so that checks of GPUs,
// hooks, probes and usage sheets do not know it.

// slotNames returns the names of the slots that the host declares. The caller does not hold mu.
func (a *agent) slotNames() (names []string) {
	for n := range a.config.Slots(a.gpus.Detected()) {
		names = append(names, model.SlotName(n))
	}
	return names
}

// slotsFor returns the slots in which the job of an order may start. A slot that is no longer declared gets
// no new lease, but its last job can still be inspected, and its files copied.
func (a *agent) slotsFor(start *wire.StartJob) []string {
	if _, known := a.config.SlotRunAs(); !known || start == nil {
		return a.slotNames()
	}
	if start.Hold == 0 && start.Kind != model.KindCopy {
		return a.slotNames()
	}
	return slices.DeleteFunc(orders.NamesOf(orders.UserDevices(start)), func(name string) bool { return !model.IsSlot(name) })
}

// inSlot reports whether the job has a slot in place of devices.
func (j *job) inSlot() bool { return slices.ContainsFunc(j.devices, model.IsSlot) }

// hardware returns the devices of a job that may be GPUs.
func (j *job) hardware() []string {
	if j.inSlot() {
		return nil
	}
	return j.devices
}

// slotSpecs returns the slots for a hello that has room for so many bytes of detected labels.
func (a *agent) slotSpecs(room int) (all []model.DeviceSpec) {
	declared, detected := facts.List(a.config.LabelsOf(config.Device{})), a.facts.Detected("")
	for _, name := range a.slotNames() {
		for _, l := range detected {
			room -= len(l.Key) + len(l.Value) + 8
		}
		if room < 0 {
			detected = nil // sent later as facts
		}
		all = append(all, model.DeviceSpec{
			Name: name, MaxRuntimeS: int64(a.config.SlotMaxRuntime.Seconds()),
			Declared: declared, Detected: detected, KeepDetected: detected == nil, Begun: a.state.Begun(name),
		})
	}
	return all
}

// slotLabels returns the detected labels of the slots, which are those of the whole host.
func (a *agent) slotLabels() (all []model.DeviceLabels) {
	labels := a.facts.Detected("")
	if labels == nil {
		return nil
	}
	for _, name := range a.slotNames() {
		all = append(all, model.DeviceLabels{Name: name, Labels: labels})
	}
	return all
}

// logSlots logs why a host with GPUs lacks the slots that it would have by default.
func (a *agent) logSlots() {
	if _, known := a.config.SlotRunAs(); !known && !a.config.NoCPUSlots && a.gpus.Detected() {
		a.log.Info("the host runs no jobs without a GPU, because its devices do not use the run_as of the host; to run them, set run_as and cpu_slots")
	}
}
