package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// The parts of a divided GPU are ordinary rows in the device table, and the GPU itself has no row.
// When an operator changes the number of parts, the old and the new rows overlap
// (model.Device.Overlaps). An old row stays for as long as it has a lease, and blocks the new ones.
// When the lease ends, the old row is retired and the new ones inherit its quarantine.

// DevicesOfGPU returns the device with this ID, if it exists, and the parts of the GPU with this
// ID, sorted by ID. The caller owns the slice.
func (v *View) DevicesOfGPU(id string) (devices []*model.Device) {
	for key, d := range v.devices.from(id) {
		if !strings.HasPrefix(key, id) {
			break
		}
		if gpu, _ := d.GPU(); gpu == id || key == id {
			devices = append(devices, d)
		}
	}
	return devices
}

// overlapping returns the first device that overlaps d and meets a condition, or nil.
func (v *View) overlapping(d *model.Device, meets func(*model.Device) bool) *model.Device {
	gpu, _ := d.GPU()
	for _, other := range v.DevicesOfGPU(gpu) {
		if other.Overlaps(d) && meets(other) {
			return other
		}
	}
	return nil
}

// blockerOf returns the ID of a leased device that overlaps d, or "".
func (v *View) blockerOf(d *model.Device) string {
	if old := v.overlapping(d, func(other *model.Device) bool { return other.Lease != 0 }); old != nil {
		return old.ID
	}
	return ""
}

// isSuperseded reports whether the host now declares the GPU of d with another number of parts.
func (v *View) isSuperseded(d *model.Device) bool {
	return d.Absent && v.overlapping(d, func(other *model.Device) bool { return !other.Absent }) != nil
}

// namesOverlap is model.Device.Overlaps for two IDs whose rows may not exist. It can be wrong for
// a whole GPU that is named like a part.
func namesOverlap(a, b string) bool {
	gpuA, partsA := model.GPUOf(a)
	gpuB, partsB := model.GPUOf(b)
	return gpuA == gpuB && partsA != partsB
}

// declaresPart reports whether a registration offers a part with this name.
func declaresPart(b *command.AgentRegister, name string) bool {
	return slices.ContainsFunc(b.Parts, func(part model.DeviceSpec) bool { return part.Name == name })
}

// isFormerPart reports whether a registration lists this name among a GPU's former parts.
func isFormerPart(b *command.AgentRegister, name string) bool {
	return slices.ContainsFunc(b.Devices, func(gpu model.DeviceSpec) bool {
		return slices.ContainsFunc(gpu.FormerParts, func(part model.FormerPart) bool { return part.Name == name })
	})
}

// listsPart reports whether a registration has a current or former part with this name.
func listsPart(b *command.AgentRegister, name string) bool {
	return declaresPart(b, name) || isFormerPart(b, name)
}

// divides reports whether a registration lists parts of the GPU with this name.
func divides(b *command.AgentRegister, name string) bool {
	return slices.ContainsFunc(b.Parts, func(part model.DeviceSpec) bool {
		gpu, _ := model.GPUOf(part.Name)
		return gpu == name
	})
}

// checkParts rejects a registration unless it lists all parts of each divided GPU, once and in
// order. isWhole reports whether a name is that of one of the host's undivided devices.
func (t *txn) checkParts(b *command.AgentRegister, isWhole func(name string) bool) outcome {
	if len(b.Parts) > 0 && t.meta.Feature < command.LevelParts {
		return reject(command.FeatureRefused, "parts of GPUs need feature level %d; upgrade all controllers", command.LevelParts).
			with(steps.ShowVersions)
	}
	var divided []string
	for rest := b.Parts; len(rest) > 0; {
		gpu, n := model.GPUOf(rest[0].Name)
		hasGPU := b.OnlyParts || isWhole(gpu) // addParts skips a GPU that was retired or is already divided
		if n == 1 || n > len(rest) || slices.Contains(divided, gpu) || !hasGPU {
			return reject(command.BadRequest, "%q is not among the parts of a device of %q; list all parts of each GPU once", short(rest[0].Name), b.Host)
		}
		for i, name := range model.PartNames(gpu, n) {
			if rest[i].Name != name {
				return reject(command.BadRequest, "part %d of %q is named %q; name it %q", i+1, short(gpu), short(rest[i].Name), short(name))
			}
			if isWhole(name) {
				return reject(command.BadRequest, "device %q has the name of a part of %q; rename it", short(name), short(gpu))
			}
			if a := t.checkDevice(b.Host, &rest[i]); a.Code != command.OK {
				return a
			}
		}
		divided, rest = append(divided, gpu), rest[n:]
	}
	return outcome{}
}

// checkFormerParts rejects a registration unless each former part belongs to its GPU, is listed
// once, and is no longer offered. isWhole is as in checkParts.
func checkFormerParts(b *command.AgentRegister, isWhole func(name string) bool) outcome {
	for _, d := range b.Devices {
		for i, part := range d.FormerParts {
			gpu, n := model.GPUOf(part.Name)
			repeated := slices.ContainsFunc(d.FormerParts[:i], func(other model.FormerPart) bool { return other.Name == part.Name })
			offered := isWhole(part.Name) || declaresPart(b, part.Name)
			if gpu != d.Name || n == 1 || repeated || offered {
				return reject(command.BadRequest, "%q is not a former part of %q, or is listed twice; omit it", short(part.Name), short(d.Name))
			}
		}
	}
	return outcome{}
}

// declaresWhole reports whether a host currently offers an undivided device with this name.
func (v *View) declaresWhole(host, name string) bool {
	d := v.devices.get(model.DeviceID(host, name))
	return d != nil && d.Host == host && !d.Absent && !d.IsPart()
}

// LacksParts reports whether the GPU of one of a registered agent's parts is still offered whole,
// although the feature level supports parts.
func (v *View) LacksParts(host, instance string, parts []model.DeviceSpec) bool {
	return v.meta.Feature >= command.LevelParts && v.Registered(host, instance) && slices.ContainsFunc(parts, func(part model.DeviceSpec) bool {
		gpu, _ := model.GPUOf(part.Name)
		return v.declaresWhole(host, gpu)
	})
}

// addMissing adds the slots and parts of an agent that registered before the feature level
// supported them.
func (t *txn) addMissing(b *command.AgentRegister) outcome {
	if a := t.reporter(b.Host, b.Instance); a.Code != command.OK {
		return a
	}
	if a := t.checkParts(b, func(name string) bool { return t.declaresWhole(b.Host, name) }); a.Code != command.OK {
		return a
	}
	if b.OnlySlots {
		if a := t.addSlots(b); a.Code != command.OK {
			return a
		}
	}
	if b.OnlyParts && t.LacksParts(b.Host, b.Instance, b.Parts) {
		t.addParts(b)
	}
	return outcome{}
}

// addParts replaces whole GPUs with their parts. It need not look for leftovers: a GPU that may have
// any is already in quarantine, which settleParts passes on to its parts.
func (t *txn) addParts(b *command.AgentRegister) {
	for i := range b.Parts {
		if gpu, _ := model.GPUOf(b.Parts[i].Name); t.declaresWhole(b.Host, gpu) {
			t.declareDevice(b, &b.Parts[i], leftovers{})
		}
	}
	for _, d := range t.DevicesOn(b.Host) {
		if divides(b, d.Name) {
			t.markAbsent(d)
		}
	}
	t.addReportedFaults(b)
}

// withPartLabel returns a host's labels with model.PartLabel added if isPart, and otherwise removed.
func (t *txn) withPartLabel(labels []model.KV, isPart bool) []model.KV {
	if t.meta.Feature < command.LevelParts {
		return labels
	}
	labels = slices.DeleteFunc(slices.Clone(labels), func(l model.KV) bool { return l.Key == model.PartLabel })
	if isPart {
		labels = append(labels, model.KV{Key: model.PartLabel, Value: "true"})
	}
	return labels
}

// inheritedLabels returns the detected labels for a new device whose host could not detect any:
// those of a device that it overlaps, except for the sizes, which differ.
func (v *View) inheritedLabels(d *model.Device) []model.Label {
	old := v.overlapping(d, func(other *model.Device) bool { return len(other.Detected) > 0 })
	if old == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(old.Detected), func(l model.Label) bool { return strings.Contains(l.Key, "vram") })
}

// noteParts marks a host for settleParts when its set of declared devices changes, or the lease of
// an absent device does. old is nil for a new device.
func (t *txn) noteParts(old, now *model.Device) {
	changed := old == nil || old.Absent != now.Absent || (now.Absent && old.Lease != now.Lease)
	if changed && t.meta.Feature >= command.LevelParts {
		t.changedParts = append(t.changedParts, now.Host)
	}
}

// settleParts retires superseded devices without a lease, and updates Device.BlockedBy. It must run
// after each command, before anything places a job.
func (t *txn) settleParts() {
	hosts := t.changedParts
	t.changedParts = nil
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		for _, d := range t.DevicesOn(host) {
			if d.Lease == 0 && t.isSuperseded(d) {
				t.retireSuperseded(d.ID)
			}
		}
		for _, d := range t.DevicesOn(host) {
			if blocker := t.blockerOf(d); blocker != d.BlockedBy {
				row := *d
				row.BlockedBy = blocker
				t.putDevice(row)
			}
		}
	}
}

// retireSuperseded removes a device, and passes its quarantine on to the devices that replace it.
// Dividing a GPU differently neither repairs it nor ends the processes on it (invariant 7).
func (t *txn) retireSuperseded(id string) {
	t.retryAll() // requeue pending retries first, so that those pinned to the device end too
	old := t.mustDevice(id)
	gpu, _ := old.GPU()
	reason := "its device " + id + " no longer exists, because the parts of " + gpu + " were changed"
	if gpu == id {
		reason = "its device " + id + " was divided into parts; use --vram to get one"
	}
	t.retireBecause(old, reason)
	if old.State != model.DeviceUnhealthy {
		return
	}
	for _, d := range t.DevicesOfGPU(gpu) {
		if d.Absent {
			continue
		}
		row := *d
		if old.Reason == model.ReasonFault {
			t.addFaults(&row, old.Faults...)
		} else {
			quarantine(old.Reason, old.Detail)(t, &row)
		}
		row.NeedsProof = row.NeedsProof || old.NeedsProof
		t.putDevice(row)
	}
}

// faultsOfSuperseded returns the faults that a late result reports for a retired device that d has
// replaced.
func (v *View) faultsOfSuperseded(d *model.Device, b *command.JobFinish, j *model.Job) (faults []model.Fault) {
	for _, id := range j.Devices {
		if v.meta.Feature >= command.LevelParts && v.devices.get(id) == nil && namesOverlap(id, d.ID) {
			_, name := model.SplitDeviceID(id)
			faults = append(faults, faultsOf(&model.Device{ID: id, Host: j.Host, Name: name}, b, j)...)
		}
	}
	return faults
}

// concernsGPU reports whether a fault affects a whole GPU. A job's leftovers affect only the part
// that it ran on.
func concernsGPU(f model.Fault) bool {
	return f.Check != model.CheckLeftovers && f.Check != model.CheckProcesses
}

// addSharedFaults is like addFaults, but also copies each fault that affects the whole GPU to the
// GPU's other devices, so that they get no job in the meantime. It skips devices that already have a
// fault with the same check, because the host reports the fault for each part. The caller stores d.
func (t *txn) addSharedFaults(d *model.Device, faults ...model.Fault) {
	t.addFaults(d, faults...)
	for _, f := range faults {
		if !concernsGPU(f) {
			continue
		}
		gpu, _ := d.GPU()
		for _, other := range t.DevicesOfGPU(gpu) {
			known := slices.ContainsFunc(other.Faults, func(have model.Fault) bool { return have.Check == f.Check })
			if other.ID != d.ID && !known {
				row := *other
				t.addFaults(&row, f)
				t.putDevice(row)
			}
		}
	}
}

// parts verifies that overlapping devices are never leased together, and that settleParts has run.
func (c *checker) parts(d *model.Device) {
	switch blocker := c.v.blockerOf(d); {
	case d.Lease != 0 && blocker != "":
		c.found("devices %s and %s use the same GPU memory, and both have a lease", d.ID, blocker)
	case d.BlockedBy != blocker:
		c.found("device %s is blocked by %q, computed from the rows %q", d.ID, d.BlockedBy, blocker)
	case d.Lease == 0 && c.v.isSuperseded(d):
		c.found("device %s was superseded and has no lease, but is not retired", d.ID)
	}
}
