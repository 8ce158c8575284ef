package fsm

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"rcd/fsm/command"
	"rcd/model"
)

// agentRegister processes the first report of an agent process: its host, devices and jobs, and its
// proof about other processes. A repeated registration of the same instance only updates the rows.
func (t *txn) agentRegister(b *command.AgentRegister) outcome {
	if b.OnlySlots || b.OnlyParts {
		return t.addMissing(b)
	}
	if a := t.checkRegistration(b); a.Code != command.OK {
		return a
	}
	b = withAllDevices(b)
	old := t.agents.get(b.Host)
	fresh := old == nil || old.Instance != b.Instance
	row := model.Agent{Host: b.Host, RegisteredAtMS: t.NowMS(), RegisteredUptime: t.UptimeMS()}
	if !fresh {
		row = *old
	} else if old != nil && !shuttingDown(old) {
		row.Drain, row.DrainEndUptimeMS = old.Drain, old.DrainEndUptimeMS
	}
	// A process does not survive a reboot, so the same instance cannot have rebooted.
	rebooted := fresh && old != nil && old.BootID != "" && b.BootID != "" && old.BootID != b.BootID
	if fresh && old != nil && old.Instance != "" {
		row.Former = append(slices.Clone(old.Former[max(0, len(old.Former)+1-maxFormer):]), old.Instance)
	}
	if rebooted && old.Silent && t.countsProgress() {
		row.DownUptimeMS = old.ContactUptimeMS
	}
	if old != nil {
		row.SilentRack = old.SilentRack
	}
	row.MachineID, row.BootID, row.Instance = b.MachineID, b.BootID, b.Instance
	row.ManualClear, row.ProofDetail = b.RequireManualClear, clip(b.Proof.Detail)
	t.agents.put(*t.markInContact(&row))
	if old != nil && old.WrittenOff {
		t.reviewRetainedOn(b.Host)
	}
	if fresh && old != nil && shuttingDown(old) {
		t.putDrain(*t.agents.get(b.Host))
		t.emit(command.Event{Kind: command.EventHostUndrained, Host: b.Host})
	}
	t.reviewWithholding()

	if fresh {
		t.emit(command.Event{Kind: command.EventAgentRegistered, Host: b.Host, Instance: b.Instance})
		t.dropEarlierAttempts(b)
		t.reconcileLeases(b, rebooted, old != nil && old.Instance == "")
	}
	t.declareDevices(b)
	if b.Protocol < model.ProtocolServed {
		t.stopServing(b.Host)
	}
	if b.Protocol < model.ProtocolResults {
		t.abandonUploads(b.Host, model.UnsavedOldHost)
	}
	t.regainLost(b, rebooted)
	t.confirmAttempts(b)
	t.addReportedFaults(b)
	t.adopt(b)
	t.retireReplaced(b)
	t.recoverDevices(b.Host, agentReport{
		jobs: b.Jobs, proof: b.Proof, manual: b.RequireManualClear, rebooted: rebooted, fresh: fresh,
	})
	return outcome{}
}

func (t *txn) checkRegistration(b *command.AgentRegister) outcome {
	if b.Host == "" || b.Instance == "" || b.MachineID == "" {
		return reject(command.BadRequest, "a registration requires a host, a machine ID and an instance; check the configuration of the agent")
	}
	for _, name := range []string{b.Host, b.Instance, b.MachineID, b.BootID} {
		if len(name) > maxName || strings.ContainsFunc(name, unicode.IsControl) {
			return reject(command.BadRequest, "the names of host, machine, boot and instance can have at most %d bytes and no control characters; check the configuration of the agent", maxName)
		}
	}
	known := t.agents.get(b.Host)
	if known == nil && int64(t.agents.len()) >= t.settings.MaxHosts {
		return reject(command.LimitExceeded, "the cluster already has %d hosts, which is the limit; raise max_hosts", t.settings.MaxHosts)
	}
	if known != nil && known.MachineID != b.MachineID {
		return reject(command.WrongMachine, "the host name %q belongs to another machine; use another name, or have an administrator retire the old host", b.Host)
	}
	if known != nil && slices.Contains(known.Former, b.Instance) {
		return reject(command.StaleInstance, "a newer agent process of %q has registered; stop this one", b.Host)
	}
	names := make([]string, 0, len(b.Devices))
	for i := range b.Devices {
		if a := t.checkDevice(b.Host, &b.Devices[i]); a.Code != command.OK {
			return a
		}
		names = append(names, b.Devices[i].Name)
	}
	slices.Sort(names)
	if len(slices.Compact(names)) != len(b.Devices) {
		return reject(command.BadRequest, "two devices of %q have the same name; rename one", b.Host)
	}
	declared := func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	}
	if a := t.checkParts(b, declared); a.Code != command.OK {
		return a
	}
	if a := checkFormerParts(b, declared); a.Code != command.OK {
		return a
	}
	rows := int64(len(names))
	present := map[string]bool{} // never iterated; a divided GPU counts once
	for _, d := range withoutSlots(t.DevicesOn(b.Host)) {
		name := gpuName(d)
		if !present[name] && !declared(name) && !isReplaced(b, d) {
			rows++ // the device exists already
		}
		present[name] = true
	}
	// If the limit was lowered, a host keeps the devices that it has.
	if rows > t.settings.MaxDevicesInHost && rows > int64(len(present)) {
		return reject(command.LimitExceeded, "a host can have at most %d devices, including those it no longer declares; declare fewer, or retire old ones", t.settings.MaxDevicesInHost)
	}
	return t.checkSlots(b)
}

// gpuName returns the name of the GPU of a part, or the device's own name if it is not a part.
func gpuName(d *model.Device) string {
	if !d.IsPart() {
		return d.Name
	}
	name, _ := model.GPUOf(d.Name)
	return name
}

// withAllDevices returns a copy of a validated registration whose Devices has every name under
// which the host may have started a lease: whole GPUs, current and former parts, and slots.
func withAllDevices(b *command.AgentRegister) *command.AgentRegister {
	all := *b
	all.Devices, all.Slots = slices.Concat(b.Devices, b.Parts, b.Slots), nil
	for _, gpu := range b.Devices {
		for _, part := range gpu.FormerParts {
			all.Devices = append(all.Devices, model.DeviceSpec{Name: part.Name, Begun: part.Begun, KeepDetected: true})
		}
	}
	return &all
}

func (t *txn) checkDevice(host string, d *model.DeviceSpec) outcome {
	if d.Name == "" || len(d.Name) > maxName || strings.Contains(d.Name, ":") || strings.ContainsFunc(d.Name, unicode.IsControl) {
		return reject(command.BadRequest, "invalid device name %q: it must have 1 to %d bytes, without colons and control characters", short(d.Name), maxName)
	}
	if d.MaxRuntimeS < 0 {
		return reject(command.BadRequest, "the maximum runtime of %q is negative; use 0 for no limit", d.Name)
	}
	if d.MaxRuntimeS > maxRuntimeS {
		return reject(command.BadRequest, "the maximum runtime of %q is above 3650d; use less, or 0 for no limit", d.Name)
	}
	if a := t.checkLabels(d.Name, d.Declared, t.labelsKept(host, d.Name, model.Declared)); a.Code != command.OK {
		return a
	}
	return t.checkLabels(d.Name, d.Detected, t.labelsKept(host, d.Name, model.Detected))
}

// maxName is the maximum length of the names of hosts and devices, in bytes.
const maxName = 256

// maxFormer is the number of former instances that are stored for a host, to reject their late
// reports.
const maxFormer = 8

// reconcileLeases ends the jobs that the host has started and no longer supervises. It keeps leases
// above the highest that the host has started, because their order may be on its way. It also keeps
// a job that has not started under a lease with several jobs: only the host knows whether it has
// started that job. The leader sends the order again, and the host reports if it has lost the
// record.
//
// After the loss of a lease table (lost), the host may have jobs that ended since: it still has their
// results, and reports them when the leader sends their orders again.
func (t *txn) reconcileLeases(b *command.AgentRegister, rebooted, lost bool) {
	e := ending{end: model.EndSupervisorDied, reason: "its agent restarted and no longer supervises it", origin: model.OriginAgent}
	if rebooted {
		e = ending{end: model.EndHostLost, reason: "its host rebooted", origin: model.OriginHost}
	}
	for _, l := range t.LeasesOn(b.Host) {
		if lost && t.overtaken(b, l) {
			t.endOvertaken(l)
			continue
		}
		if !l.Begun && !begunBy(b, l) {
			continue
		}
		if lost && begunBy(b, l) {
			t.markUnreported(b, l)
			continue
		}
		for _, number := range slices.Backward(l.Jobs) { // the jobs inside a hold before the hold
			j := t.mustJob(number)
			if slices.Contains(b.Jobs, model.JobRef{Job: number, Lease: l.Number}) || undelivered(l, j, begunBy(b, l)) {
				continue
			}
			if t.meta.Feature >= levelRetry {
				e.inputRead = j.Stdio != model.StdioLogs // not known
			}
			t.endJob(j, e)
			t.leaveLease(t.mustLease(l.Number), number, quarantine(model.ReasonRegistration, "job "+model.JobID(number)+": "+e.reason))
		}
	}
}

// undelivered reports whether the order for a job may still be on its way although its lease has
// started. This happens to a hold if a job inside it was killed before the order for the hold
// arrived; the host then reports that it has not started the lease.
func undelivered(l *model.Lease, j *model.Job, begun bool) bool {
	return j.State == model.JobAssigned && (j.Hold != 0 || len(l.Jobs) > 1 || !begun && j.Kind == model.KindHold)
}

// begunBy reports whether the host has started the lease, according to its registration.
func begunBy(b *command.AgentRegister, l *model.Lease) bool {
	for i := range b.Devices {
		d := &b.Devices[i]
		if d.Begun >= l.Number && slices.Contains(l.Devices, model.DeviceID(b.Host, d.Name)) {
			return true
		}
	}
	return false
}

// declareDevices updates the devices of the host. A device that is no longer declared keeps its row
// and its job, and gets no new one.
func (t *txn) declareDevices(b *command.AgentRegister) {
	declared := make([]string, 0, len(b.Devices))
	left := t.leftoversOn(b.Host, b.Jobs)
	for i := range b.Devices {
		if name := b.Devices[i].Name; !divides(b, name) && !isFormerPart(b, name) {
			declared = append(declared, t.declareDevice(b, &b.Devices[i], left))
		}
	}
	slices.Sort(declared)
	for _, d := range t.DevicesOn(b.Host) {
		if _, ok := slices.BinarySearch(declared, d.ID); !ok {
			t.markAbsent(d)
		}
	}
}

// markAbsent records that the host of a device no longer declares it.
func (t *txn) markAbsent(d *model.Device) {
	row := *d
	row.Absent = true
	updateState(t, &row)
	t.putDevice(row)
}

// declareDevice adds or updates a device, and returns its ID.
func (t *txn) declareDevice(b *command.AgentRegister, spec *model.DeviceSpec, left leftovers) string {
	id := model.DeviceID(b.Host, spec.Name)
	unused := model.IsSlot(spec.Name) && spec.Begun == 0
	row := model.Device{ID: id, Host: b.Host, Name: spec.Name}
	old := t.devices.get(id)
	if old != nil {
		row = *old
	} else if left.has(id) && !unused {
		quarantine(model.ReasonRegistration, "its host reported a job that has no lease")(t, &row)
	}
	row.Absent = false
	row.Drain = t.agents.get(b.Host).Drain
	row.MaxRuntimeS = spec.MaxRuntimeS
	declared := withSlotLabel(spec.Name, withProtocol(spec.Declared, b.Protocol))
	row.Declared = t.labels(t.withPartLabel(declared, listsPart(b, spec.Name)))
	if !spec.KeepDetected {
		row.Detected = t.labels(t.withPartLabel(spec.Detected, false))
	} else if old == nil {
		row.Detected = t.inheritedLabels(&row)
	}
	updateState(t, &row)
	t.putDevice(row)
	t.reinherit(id)
	return id
}

// addReportedFaults puts the devices in quarantine that their host cannot offer, before any job is placed.
func (t *txn) addReportedFaults(b *command.AgentRegister) {
	for _, f := range b.Faults {
		if d := t.deviceOf(b.Host, f.Device); d != nil && f.Detail != "" {
			row := *d
			t.addFaults(&row, f)
			t.putDevice(row)
		}
	}
}

// isReplaced reports whether a registration retires a device, unless it declares it.
func isReplaced(b *command.AgentRegister, d *model.Device) bool {
	return d.Lease == 0 && slices.Contains(b.Replaced, gpuName(d))
}

// retireReplaced removes the devices whose hardware has become other devices, such as a GPU that was split.
func (t *txn) retireReplaced(b *command.AgentRegister) {
	for _, d := range t.DevicesOn(b.Host) { // as before any of them has passed on its faults
		if d.Absent && isReplaced(b, d) {
			t.retryAll() // so that those pinned to it end
			t.retire(d)
			t.passOnFaults(d)
		}
	}
}

// passOnFaults gives the faults of a replaced device that need an operator to the other devices of its GPU,
// whose names differ only after "-mig". Splitting a GPU does not repair it (law 7).
func (t *txn) passOnFaults(old *model.Device) {
	faults := slices.DeleteFunc(slices.Clone(old.Faults), func(f model.Fault) bool { return f.Check != model.CheckNone })
	gpu, _, _ := strings.Cut(gpuName(old), "-mig")
	for _, d := range t.DevicesOn(old.Host) {
		if other, _, _ := strings.Cut(gpuName(d), "-mig"); other == gpu && len(faults) > 0 {
			row := *d
			t.addFaults(&row, faults...)
			t.putDevice(row)
		}
	}
}

// withProtocol returns declared labels with the version of the agent protocol; 0: not reported.
func withProtocol(declared []model.KV, version uint32) []model.KV {
	if version == 0 {
		return declared
	}
	others := slices.DeleteFunc(slices.Clone(declared), func(l model.KV) bool { return l.Key == model.ProtocolLabel })
	return append(others, model.KV{Key: model.ProtocolLabel, Value: strconv.FormatUint(uint64(version), 10)})
}

// reinherit updates the maximum runtime of queued jobs that inherit it from this device.
func (t *txn) reinherit(device string) {
	for _, j := range t.pinnedTo(device) {
		row := *j
		if setCeiling(t.View, &row, row.PinnedDevices()); row.MaxRuntimeS != j.MaxRuntimeS {
			t.putJob(row)
		}
	}
}
