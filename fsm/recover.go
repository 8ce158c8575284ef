package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// agentReport is a report of an agent that can end a quarantine.
type agentReport struct {
	jobs     []model.JobRef // supervised by the agent
	proof    model.Proof
	passed   []model.PassedCheck
	manual   bool // only an operator returns devices of this host from quarantine
	rebooted bool // the boot ID has changed
	fresh    bool // the first report of this instance
}

// proven reports whether no process of an earlier job is left.
func (h *agentReport) proven() bool {
	return h.rebooted || h.proof.SurvivorsChecked && !h.proof.SurvivorsFound || h.fresh && h.proof.Isolated
}

// answers reports whether the checks of all faults of a device pass. An agent that cannot search for
// processes returns only devices that had no other reason.
func (v *View) answers(h *agentReport, d *model.Device) bool {
	passed := h.passed
	if d.AwaitsChecks() && h.proven() && v.FeatureLevel() >= command.LevelResults {
		passed = append(slices.Clip(passed), model.PassedCheck{Device: d.Name, Check: model.CheckProcesses})
	}
	return d.AnsweredBy(passed) && (h.proven() || !d.NeedsProof && !h.proof.SurvivorsFound)
}

// agentRecover processes a later report of the registered instance.
func (t *txn) agentRecover(b *command.Recover) outcome {
	if a := t.reporter(b.Host, b.Instance); a.Code != command.OK {
		return a
	}
	t.recordContact(b.Host)
	row := *t.agents.get(b.Host)
	row.ManualClear, row.ProofDetail = b.RequireManualClear, clip(b.Proof.Detail)
	t.agents.put(row)
	t.recoverDevices(b.Host, agentReport{jobs: b.Jobs, proof: b.Proof, passed: b.Passed, manual: b.RequireManualClear})
	return outcome{}
}

// recoverDevices returns devices from quarantine if the host proves that no process of an earlier
// job is left. A reboot proves it for all devices. An agent that starts alone in its PID namespace
// proves it only with its first report; later it must have searched for processes. Neither is
// enough for a device with a job that the host still reports, because the search skips that job,
// and it may be in another namespace. A device with faults needs their checks, see answers.
func (t *txn) recoverDevices(host string, h agentReport) {
	if h.manual {
		return
	}
	left := t.leftoversOn(host, h.jobs)
	for _, d := range t.DevicesOn(host) {
		switch {
		case d.State != model.DeviceUnhealthy || d.Lease != 0 || !h.rebooted && left.has(d.ID):
		case severity(d.Reason) == 1 && h.proven():
			t.recover(d)
		case t.answers(&h, d):
			t.returnDevice(*d) // without a limit: a host that is repaired often is no sign of a bad device
		}
	}
}

// ProofWanted reports whether a new proof could return a device of the host from quarantine. This
// excludes devices that have used up their automatic returns, and devices with a live lease.
func (v *View) ProofWanted(host string) bool {
	for _, d := range v.DevicesOn(host) {
		if d.Lease == 0 && d.AwaitsChecks() || v.awaitsProof(d) {
			return true
		}
	}
	return false
}

// ProofHelps reports whether a proof may return a device. A check can fail for days, and a log entry for
// each attempt would change nothing.
func (v *View) ProofHelps(b *command.Recover) bool {
	h := agentReport{proof: b.Proof, passed: b.Passed}
	return slices.ContainsFunc(v.DevicesOn(b.Host), func(d *model.Device) bool {
		return h.proven() && v.awaitsProof(d) || d.Lease == 0 && v.answers(&h, d)
	})
}

// awaitsProof reports whether a proof about processes would return a device.
func (v *View) awaitsProof(d *model.Device) bool {
	if d.State != model.DeviceUnhealthy || d.Lease != 0 || severity(d.Reason) != 1 {
		return false
	}
	h, err := v.RecoveryHistory(d.ID)
	return err == nil && h.Remaining > 0
}

// leftovers are the devices with a job that the host still reports although it has no live lease.
type leftovers struct {
	all     bool // one of the jobs may be on any device of the host
	devices []string
	parts   bool // also match other divisions of the same GPUs
}

func (l leftovers) has(device string) bool {
	return l.all || slices.ContainsFunc(l.devices, func(id string) bool { return id == device || l.parts && namesOverlap(id, device) })
}

func (t *txn) leftoversOn(host string, jobs []model.JobRef) leftovers {
	left := leftovers{parts: t.meta.Feature >= command.LevelParts}
	for _, ref := range jobs {
		if l := t.leases.get(ref.Lease); l != nil && l.Host == host && slices.Contains(l.Jobs, ref.Job) {
			continue
		}
		if t.placedByLost(ref) {
			continue // see adopt
		}
		j := t.jobs.get(ref.Job)
		if j == nil || j.Lease != ref.Lease || j.Host != host {
			// The job was pruned or placed elsewhere, so its former device is unknown.
			left.all = true
			continue
		}
		for _, id := range j.Devices {
			if !slices.Contains(left.devices, id) {
				left.devices = append(left.devices, id)
			}
		}
	}
	return left
}

// recover returns a device to the pool, unless it has used up its automatic returns.
func (t *txn) recover(d *model.Device) {
	h, _ := t.RecoveryHistory(d.ID)
	if h.Remaining == 0 {
		t.emit(command.Event{Kind: command.EventRecoveryWithheld, Device: d.ID, Host: d.Host, Reason: d.Reason.String()})
		return
	}
	row := *d
	slices.Reverse(h.Recoveries) // the row has the oldest first
	row.Recoveries = append(h.Recoveries, model.Recovery{UptimeMS: t.UptimeMS(), AtMS: t.NowMS(), Reason: d.Reason})
	t.returnDevice(row)
}

// returnDevice ends the quarantine of a device without an operator, and reports that.
func (t *txn) returnDevice(row model.Device) {
	reason := row.Reason
	t.release(&row)
	t.reportReturn(&row, reason)
}

// reportReturn reports that a device leaves quarantine without an operator.
func (t *txn) reportReturn(d *model.Device, from model.Reason) {
	t.emit(command.Event{Kind: command.EventDeviceRecovered, Device: d.ID, Host: d.Host, Reason: from.String()})
	if !d.IsSlot() {
		t.addWebhook(model.Webhook{Kind: model.WebhookDeviceRecovered, Device: d.ID, Reason: from.String(), Rack: t.reportedRack(d, from)})
		for _, p := range t.Problems() {
			if p.Subject == d.ID { // its end must not be posted twice
				t.problems.remove(p.Key())
			}
		}
	}
}

// release ends the quarantine of a device.
func (t *txn) release(row *model.Device) {
	row.State, row.Reason, row.Detail, row.Faults = model.DeviceUnknown, model.ReasonNone, "", nil
	row.NeedsProof = false
	updateState(t, row)
	t.putDevice(*row)
}
