package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/scheduler"
)

// CPU slots are rows in the device table (model.SlotName). Only a registration at feature level 3
// creates them. They differ from other devices in these points:
//
//   - They count toward no limit, quota, usage or capacity, and have no webhooks of their own.
//   - They have no hardware, so they are never suspect, and enter quarantine only because of a job.
//   - A slot that its host no longer declares is removed when its lease ends.

// Slots returns all CPU slots, sorted by ID. The caller owns the slice.
func (v *View) Slots() []*model.Device {
	return slices.DeleteFunc(v.devices.all(), func(d *model.Device) bool { return !d.IsSlot() })
}

// FullSlots returns the queued CPU-only jobs whose eligible slots are all leased, in queue order.
// It also returns those slots, sorted by ID.
func (v *View) FullSlots() (waiting []*model.Job, full []*model.Device) {
	if v.held.total[heldQueuedSlots]+v.held.total[heldQueuedBackground] == 0 {
		return nil, nil
	}
	type need struct {
		target   string
		runtimeS int64
	}
	slots, blocked, wanted := v.Slots(), map[need]bool{}, map[string]bool{}
	for j := range v.Queued() {
		if !scheduler.NeedsSlot(j) {
			continue
		}
		n := need{targetKey(j), scheduler.Runtime(j)}
		if _, known := blocked[n]; !known {
			busy := v.slotsIfFull(j, slots)
			blocked[n] = len(busy) > 0
			for _, id := range busy {
				wanted[id] = true
			}
		}
		if blocked[n] {
			waiting = append(waiting, j)
		}
	}
	return waiting, slices.DeleteFunc(slots, func(d *model.Device) bool { return !wanted[d.ID] })
}

// slotsIfFull returns the IDs of the in-service slots that could run j, or nil if any is free.
func (v *View) slotsIfFull(j *model.Job, slots []*model.Device) (ids []string) {
	suits := v.suitable(j)
	for _, d := range slots {
		if !d.InPool() || !suits(d) || v.accessOf(j, d.Host) == model.AccessNone || !scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)) {
			continue
		}
		if d.Lease == 0 {
			return nil
		}
		ids = append(ids, d.ID)
	}
	return ids
}

// withoutSlots removes the slots from devices, in place.
func withoutSlots(devices []*model.Device) []*model.Device {
	return slices.DeleteFunc(devices, (*model.Device).IsSlot)
}

// LacksSlots reports whether a registered agent has no slot rows although the feature level
// supports slots.
func (v *View) LacksSlots(host, instance string) bool {
	return v.meta.Feature >= command.LevelSlots && v.Registered(host, instance) && !slices.ContainsFunc(v.DevicesOn(host), (*model.Device).IsSlot)
}

// checkSlots rejects a registration with invalid slots, or with a real device named like a slot.
func (t *txn) checkSlots(b *command.AgentRegister) outcome {
	if t.meta.Feature < command.LevelSlots {
		if len(b.Slots) > 0 {
			return reject(command.FeatureRefused, "slots need feature level %d; upgrade all controllers", command.LevelSlots).
				with(steps.ShowVersions)
		}
		return outcome{}
	}
	if len(b.Slots) > model.MaxSlots {
		return reject(command.LimitExceeded, "a host can have at most %d slots; lower cpu_slots", model.MaxSlots)
	}
	for i := range b.Slots {
		if b.Slots[i].Name != model.SlotName(i) {
			return reject(command.BadRequest, "slot %d of %q is named %q; name it %s", i, b.Host, short(b.Slots[i].Name), model.SlotName(i))
		}
		if a := t.checkDevice(b.Host, &b.Slots[i]); a.Code != command.OK {
			return a
		}
	}
	if i := slices.IndexFunc(b.Devices, func(d model.DeviceSpec) bool { return model.IsSlot(d.Name) }); i >= 0 {
		return reject(command.BadRequest, "device %q has the name of a slot; rename it", short(b.Devices[i].Name))
	}
	return outcome{}
}

// addSlots adds the slots of an agent that registered before the feature level supported slots.
func (t *txn) addSlots(b *command.AgentRegister) outcome {
	if a := t.checkSlots(b); a.Code != command.OK || !t.LacksSlots(b.Host, b.Instance) {
		return a
	}
	left := t.leftoversOn(b.Host, b.Jobs)
	for i := range b.Slots {
		t.declareDevice(b, &b.Slots[i], left)
	}
	return outcome{}
}

// withSlotLabel returns a device's declared labels, adding model.SlotLabel if the device is a slot.
func withSlotLabel(name string, declared []model.KV) []model.KV {
	if !model.IsSlot(name) {
		return declared
	}
	others := slices.DeleteFunc(slices.Clone(declared), func(l model.KV) bool { return l.Key == model.SlotLabel })
	return append(others, model.KV{Key: model.SlotLabel, Value: "true"})
}

// removeAbsentSlots removes the slots that this entry has left undeclared and without a lease.
func (t *txn) removeAbsentSlots() {
	var gone []string
	for d := range t.devices.written {
		if d.Absent && d.Lease == 0 && d.IsSlot() {
			gone = append(gone, d.ID)
		}
	}
	slices.Sort(gone)
	for _, id := range slices.Compact(gone) {
		t.retire(t.mustDevice(id))
	}
}

// onlyIdleSlots reports whether a host has no devices other than slots without a lease.
func (v *View) onlyIdleSlots(host string) bool {
	return !slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool { return !d.IsSlot() || d.Lease != 0 })
}
