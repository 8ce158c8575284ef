package agent

import (
	"errors"
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// A fault removes a device from the pool for a reason that is independent of a single job, for
// example a lost fence that could not be rebuilt (rebuildFence). Problems that a job leaves on its
// devices are part of the outcome of the job.

// fault removes devices from the pool until the check of each fault passes, or an operator returns
// them. The faults are on disk when fault returns, and are reported to the leader until acked.
func (a *agent) fault(all ...model.Fault) error {
	for i, f := range all {
		all[i].Detail = cut(f.Detail)
		if f.Check == model.CheckNone {
			a.log.Error("device is out of service; fix it, then return it with rc clear", "device", f.Device, "detail", f.Detail)
		} else {
			a.log.Warn("device is out of service; it returns to service automatically once this is fixed", "device", f.Device, "detail", f.Detail)
		}
	}
	err := a.state.AddFaults(all...)
	a.factsChanged()
	return err
}

// faultNow is fault for one device. If the fault cannot be written to disk, it is lost when the
// agent stops.
func (a *agent) faultNow(device, detail string) {
	if err := a.fault(model.Fault{Device: device, Detail: detail}); err != nil {
		a.log.Error("failed to store the fault of a device; it is lost if the agent restarts", "device", device, "err", err)
	}
}

// checkFaults returns an error if a device of the job has a fault that was found while the job
// waited, or that no leader has received yet. The leader has placed the job without this fault.
func (a *agent) checkFaults(j *job) error {
	faults := a.state.FaultsOf(j.devices, j.ordered)
	faults = slices.DeleteFunc(faults, func(f model.Fault) bool { return f.Check == model.CheckDriver }) // see awaitGPUs
	if len(faults) == 0 {
		return nil
	}
	var all []string
	for _, f := range faults {
		all = append(all, f.Device+": "+f.Detail)
	}
	return unfit(errors.New("the device is out of service: "+brief(strings.Join(all, "; "))), faults...)
}

// passedChecks returns the checks that pass on the devices now.
func (a *agent) passedChecks() []model.PassedCheck {
	return slices.Concat(a.gpus.Passed(), a.health.Passed(), a.health.Recovered())
}

// withoutPending removes the checks that would answer a fault which no leader has acknowledged: the
// leader may apply the proof first, and offer the device until the fault arrives.
func withoutPending(passed []model.PassedCheck, pending []model.Fault) []model.PassedCheck {
	return slices.DeleteFunc(passed, func(p model.PassedCheck) bool {
		return slices.ContainsFunc(pending, func(f model.Fault) bool { return f.Device == p.Device && f.Check == p.Check })
	})
}

// repeatFaults reports faults again that still hold, because the agent does not learn when an operator
// returns a device. They are not stored: the next agent finds them itself.
func (a *agent) repeatFaults(all []model.Fault) {
	for i, f := range all {
		all[i].Detail = cut(f.Detail)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.repeated = all; len(all) > 0 {
		a.factsChanged()
	}
}

// Faults implements session.Handler.
func (a *agent) Faults() []model.Fault {
	all := slices.Clip(a.state.Faults())
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, f := range a.repeated {
		if !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	return all
}

// FaultAcked implements session.Handler.
func (a *agent) FaultAcked(ack wire.FaultAck) {
	if ack.Code != "" && !a.isForOtherDivision(ack) {
		a.log.Error("the leader rejected the fault of a device; the agent reports it again in the next session", "device", ack.Device, "code", ack.Code, "message", ack.Message)
		return
	}
	acked := func(f model.Fault) bool { return f == ack.Fault }
	a.mu.Lock()
	a.repeated = slices.DeleteFunc(a.repeated, acked)
	a.mu.Unlock()
	for _, f := range a.state.Faults() {
		if !acked(f) {
			continue
		}
		if err := a.state.RemoveFault(f); err != nil {
			a.log.Warn("failed to remove an acked fault; the agent will report it again", "device", ack.Device, "err", err)
		}
	}
}
