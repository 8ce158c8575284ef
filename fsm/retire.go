package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// deviceFault puts a device in quarantine. A job on the device continues, and the device stays in
// quarantine after it. The ID of a divided GPU stands for all its parts.
func (t *txn) deviceFault(b *command.DeviceFault) outcome {
	fault := model.Fault{Detail: b.Detail, VerifyFailed: b.VerifyFailed, Check: b.Check, Cause: b.Cause}
	devices := t.deviceOrParts(b.Device)
	if len(devices) == 0 || devices[0].ID != b.Device && !concernsGPU(fault) {
		return reject(command.DeviceNotFound, "no such device %q", short(b.Device)).with(steps.ListDevices)
	}
	d := devices[0]
	if b.Instance != "" {
		if a := t.reporter(d.Host, b.Instance); a.Code != command.OK {
			return a
		}
	}
	if b.Detail == "" {
		return reject(command.BadRequest, "a fault requires a reason")
	}
	if b.Instance != "" {
		t.recordContact(d.Host)
	}
	for _, each := range devices {
		row := *t.mustDevice(each.ID)
		t.addSharedFaults(&row, fault)
		t.putDevice(row)
	}
	return outcome{device: d.ID}
}

// deviceOrParts returns the device with an ID or, if there is none, the parts of the GPU with it.
func (v *View) deviceOrParts(id string) []*model.Device {
	if d := v.devices.get(id); d != nil {
		return []*model.Device{d}
	}
	return v.DevicesOfGPU(id)
}

// deviceRetire removes a device, or a silent host with all its devices. It ends queued jobs that
// are pinned to them, and jobs that the host may still run are lost. The history of the jobs is
// kept. If the host still declares a device, its next registration adds it again. The new row is
// not in quarantine, because an operator has decided.
func (t *txn) deviceRetire(b *command.DeviceRetire) outcome {
	switch {
	case (b.Device == "") == (b.Host == ""):
		return reject(command.BadRequest, "name either a device or a host")
	case b.Host != "":
		return t.retireHost(b.Host)
	}
	devices := t.deviceOrParts(b.Device)
	if len(devices) == 0 {
		return reject(command.DeviceNotFound, "no such device %q", short(b.Device)).with(steps.ListDevices)
	}
	d := devices[0]
	if d.IsSlot() {
		return reject(command.BadRequest, "%s is a slot; lower cpu_slots in agent.yaml of its host, or retire the host", d.ID)
	}
	if i := slices.IndexFunc(devices, func(each *model.Device) bool { return each.Lease != 0 }); i >= 0 {
		return reject(command.DeviceBusy, "%s", t.inUseMessage(devices[i])).with(steps.ShowQueue)
	}
	for _, each := range devices {
		t.retire(each)
	}
	// Remove a silent host with its last device, so that another machine can use the name.
	if a := t.agents.get(d.Host); a != nil && a.Silent && t.onlyIdleSlots(d.Host) {
		for _, slot := range t.DevicesOn(d.Host) {
			t.retire(slot)
		}
		t.loseAll(t.LeasesOn(d.Host)) // copies, which no sweep would end without the host
		t.dropHost(d.Host)
	}
	return outcome{}
}

func (t *txn) retireHost(host string) outcome {
	a := t.agents.get(host)
	if a == nil {
		return reject(command.NotFound, "no such host %q", short(host)).with(steps.ListHosts)
	}
	if !a.Silent {
		return reject(command.DeviceBusy, "the agent of %q is in contact and would register its devices again; stop it, and try again a few seconds later", host).
			with(steps.ListHosts)
	}
	leases := t.LeasesOn(host)
	if len(leases) > 0 && !t.outOfReach(host) {
		return reject(command.DeviceBusy, "jobs may still run on %q, which has not been silent for %s; try again later", host, model.Seconds(t.settings.HoldoffMS/secondMS)).
			with(steps.ShowQueue)
	}
	t.loseAll(leases)
	t.retryAll() // so that those pinned to its devices end
	for _, d := range t.DevicesOn(host) {
		t.retire(d)
	}
	t.dropHost(host)
	return outcome{}
}

// loseAll ends the leases of a host that is being retired.
func (t *txn) loseAll(leases []*model.Lease) {
	for _, l := range leases {
		t.loseLease(l, hostGone("its host was retired"), updateState)
	}
}

// inUseMessage returns the message for a device that is in use, and names the jobs that must end
// first.
func (t *txn) inUseMessage(d *model.Device) string {
	l := t.mustLease(d.Lease)
	first := t.mustJob(l.Jobs[0])
	if first.Hold == 0 {
		return d.ID + " is held under lease " + model.LeaseID(l.Number) + "; end job " + first.ID() + " first"
	}
	var left []*model.Job
	for _, number := range l.Jobs {
		left = append(left, t.mustJob(number))
	}
	return d.ID + " is held under lease " + model.LeaseID(l.Number) + " of " + model.JobID(first.Hold) + ", which has ended; the jobs inside (" + jobList(left) + ") must end first"
}

// retire deletes a device without a lease.
func (t *txn) retire(d *model.Device) { t.retireBecause(d, "its device "+d.ID+" was retired") }

// retireBecause is retire with the end reason for the jobs that are pinned to the device.
func (t *txn) retireBecause(d *model.Device, reason string) {
	t.countCapacity(t.devices.remove(d.ID), nil)
	gpu, _ := d.GPU()
	for _, id := range slices.Compact([]string{d.ID, gpu}) {
		if len(t.DevicesOfGPU(id)) == 0 {
			t.sheets.remove(id)
		}
	}
	t.sched.RemoveDevice(d.ID)
	t.noteCard(d, nil)
	t.refusals.fewer = true
	t.changedClaims = append(t.changedClaims, d.ClaimedBy, d.AwaitedBy)
	t.emit(command.Event{Kind: command.EventDeviceRetired, Device: d.ID, Host: d.Host})
	for _, j := range t.pinnedTo(d.ID) {
		t.endJob(j, ending{end: model.EndNoDevice, reason: reason, origin: model.OriginDevice})
	}
}

// dropHost removes a host that is retired or was replaced, after its devices.
func (t *txn) dropHost(host string) {
	t.endWithFiles(host, hostGone("its host was retired"))
	t.abandonUploads(host, model.UnsavedHostLost)
	t.agents.remove(host)
	t.abandonServed(host)
	t.markLastCopiesOf(host)
	t.sheets.remove(model.DeviceID(host, ""))
	t.reviewWithholding()
}

// pinnedTo returns the queued jobs that are pinned to a device, in order, those at a gate last.
func (t *txn) pinnedTo(device string) []*model.Job {
	var rows []*model.Job
	for _, x := range []*index[namedKey]{&t.pinned, &t.gatedPins} {
		x.tree.Ascend(namedKey{device, firstOrder}, func(k namedKey) bool {
			if k.name == device {
				rows = append(rows, t.mustJob(k.Number))
			}
			return k.name == device
		})
	}
	return rows
}
