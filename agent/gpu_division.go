package agent

import (
	"slices"

	"rcd/agent/config"
	"rcd/agent/orders"
	"rcd/agent/script"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// A part of a divided GPU has leases, a fence and faults like a device. It is not in config.Devices,
// and has the settings of its GPU. The lease table decides whether jobs get the parts or the whole
// GPU, so the agent accepts both.

// partNames returns the parts that the host offers, in the order of the configuration.
func (a *agent) partNames() (names []string) {
	for _, card := range a.deviceNames() {
		names = append(names, a.gpus.Parts(card)...)
	}
	return names
}

// partsFor returns the parts on which the job of an order may start. They include those of an
// earlier division, because the leader may have placed the job before the agent restarted. A GPU
// that now has hooks gets no new lease on a part, which would skip them.
func (a *agent) partsFor(start *wire.StartJob) []string {
	if start == nil {
		return nil
	}
	newLease := start.Hold == 0 && start.Kind != model.KindCopy
	return slices.DeleteFunc(orders.NamesOf(orders.UserDevices(start)), func(name string) bool {
		card := a.config.Card(name)
		skipsHooks := newLease && a.hooks[card] != nil
		return skipsHooks || !slices.Contains(a.deviceNames(), card)
	})
}

// formerParts returns the parts of a GPU that have started a lease, and are no longer offered.
func (a *agent) formerParts(card string) (former []model.FormerPart) {
	for _, name := range a.state.BegunDevices() {
		if name != card && a.config.Card(name) == card && !slices.Contains(a.gpus.Parts(card), name) {
			former = append(former, model.FormerPart{Name: name, Begun: a.state.Begun(name)})
		}
	}
	return former
}

// hasCard reports whether names include a device or one of its parts.
func (a *agent) hasCard(names []string, d config.Device) bool {
	return slices.ContainsFunc(names, func(name string) bool { return a.config.Card(name) == d.Name })
}

// divideFacts gives the parts the labels of their GPUs.
func (a *agent) divideFacts() {
	for _, card := range a.deviceNames() {
		a.facts.Divide(card, a.gpus.Parts(card))
	}
}

// isForOtherDivision reports whether the leader has rejected a fault only because it knows the GPU
// under other names. That is expected, because the agent reports a fault for the GPU and for each part.
func (a *agent) isForOtherDivision(ack wire.FaultAck) bool {
	divided := a.gpus.IsPart(ack.Device) || len(a.gpus.Parts(ack.Device)) > 0
	return divided && ack.Code == string(command.DeviceNotFound)
}

// logParts tells the operator that the verify scripts skip the parts.
func (a *agent) logParts() {
	verifier := script.Verifier{Config: func() script.VerifyConfig { return a.settings().Verify }}
	if parts := a.partNames(); len(parts) > 0 && verifier.Enabled() {
		a.log.Warn("verify scripts do not run on the parts of a GPU, because they expect an empty GPU", "devices", parts)
	}
}
