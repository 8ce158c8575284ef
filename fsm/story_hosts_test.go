package fsm

import (
	"errors"
	"fmt"
	"strconv"

	"rcd/fsm/command"
	"rcd/model"
)

var storyChecks = map[string]model.Check{"leftovers": model.CheckLeftovers, "driver": model.CheckDriver}

// parseRegister registers an agent process. For a known host, an option describes the change:
// restarted, rebooted, same process or other machine.
func parseRegister(p *player, w *words) (stepCommand, error) {
	name := w.next()
	h, err := p.arrives(name, w)
	if err != nil {
		return stepCommand{}, err
	}
	b := &command.AgentRegister{
		Host: name, MachineID: fmt.Sprint("machine-", h.machine), BootID: fmt.Sprint("boot-", h.boot), Instance: h.instance(),
		Proof: proofOption(w), RequireManualClear: w.flag("manual clear"),
	}
	if w.flag("new agent") {
		b.Protocol = model.ProtocolRequeue
	}
	if w.flag("runs services") {
		b.Protocol = model.ProtocolServices
	}
	if w.flag("serves results") {
		b.Protocol = model.ProtocolServed
	}
	if w.flag("builds environments") {
		b.Protocol = model.ProtocolSetup
	}
	if w.flag("shares GPUs") {
		b.Protocol = model.ProtocolParts
	}
	divided := map[string]int{}
	for rest, ok := w.option("parts"); ok && len(rest) == 2; rest, ok = w.option("parts") { // parts gpu0 4
		if divided[rest[0]], err = strconv.Atoi(rest[1]); err != nil {
			return stepCommand{}, err
		}
	}
	if b.Jobs, err = supervised(p, w); err != nil {
		return stepCommand{}, err
	}
	begun, err := begunOption(w)
	if err != nil {
		return stepCommand{}, err
	}
	for name, ok := w.value("replaced"); ok; name, ok = w.value("replaced") {
		b.Replaced = append(b.Replaced, name)
	}
	if rest, ok := w.option("fault"); ok && len(rest) == 3 { // fault gpu0 driver "text"
		b.Faults = []model.Fault{{Device: rest[0], Check: storyChecks[rest[1]], Detail: rest[2]}}
	}
	lost, keep := w.flag("records lost"), w.flag("probe failed")
	for len(w.rest) > 0 {
		d := model.DeviceSpec{Name: w.next(), KeepDetected: keep}
		if d.Declared, d.Detected, d.MaxRuntimeS, err = w.labels(); err != nil {
			return stepCommand{}, err
		}
		if w.skip(",") && len(w.rest) == 0 {
			return stepCommand{}, errors.New("a device is missing after the comma")
		}
		if lost {
			delete(h.begun, d.Name)
		}
		h.begun[d.Name] = max(h.begun[d.Name], begun)
		d.Begun = h.begun[d.Name]
		if model.IsSlot(d.Name) {
			b.Slots = append(b.Slots, d)
		} else {
			b.Devices = append(b.Devices, d)
		}
		for _, part := range partSpecs(d, divided[d.Name]) {
			part.Begun = h.begun[part.Name]
			b.Parts = append(b.Parts, part)
		}
	}
	return stepCommand{body: b}, nil
}

// arrives returns the state of a host at this registration.
func (p *player) arrives(name string, w *words) (*storyHost, error) {
	h := p.hosts[name]
	again, boot, same, other := w.flag("restarted"), w.flag("rebooted"), w.flag("same process"), w.flag("other machine")
	switch {
	case h == nil && (again || boot || same || other):
		return nil, fmt.Errorf("unknown host %q; omit the option", name)
	case h == nil:
		h = &storyHost{machine: 1, boot: 1, process: 1, begun: map[string]uint64{}}
		p.hosts[name] = h
	case other:
		stranger := &storyHost{machine: h.machine + 1, boot: 1, process: h.process + 1, begun: map[string]uint64{}}
		if p.m.View().Agent(name) == nil { // a host that was retired
			p.hosts[name] = stranger
		}
		return stranger, nil
	case boot:
		h.boot++
		h.process++
	case again:
		h.process++
	case !same:
		return nil, fmt.Errorf("host %q exists; add (restarted), (rebooted), (same process) or (other machine)", name)
	}
	return h, nil
}

// proofOption parses the proof of a host about earlier processes.
func proofOption(w *words) model.Proof {
	proof := model.Proof{Isolated: w.flag("isolated"), SurvivorsChecked: w.flag("checked")}
	if rest, ok := w.option("survivor"); ok {
		proof.SurvivorsChecked, proof.SurvivorsFound = true, true
		for _, word := range rest {
			proof.Detail += word
		}
	}
	return proof
}

// supervised parses the jobs that the agent supervises, as in "supervises j-1", with their latest
// leases.
func supervised(p *player, w *words) ([]model.JobRef, error) {
	var refs []model.JobRef
	for {
		word, ok := w.value("supervises")
		if !ok {
			return refs, nil
		}
		n, ok := model.ParseJobID(word)
		j := p.m.View().Job(n)
		if !ok || j == nil {
			return nil, fmt.Errorf("no such job %q to supervise", word)
		}
		refs = append(refs, ref(j))
	}
}

// begunOption parses "begun l-1": the host has started the lease and not reported it.
func begunOption(w *words) (uint64, error) {
	word, ok := w.value("begun")
	if !ok {
		return 0, nil
	}
	return parseLease(word)
}

func parseReport(p *player, w *words) (stepCommand, error) {
	name := w.next()
	h, err := p.host(name)
	if err != nil {
		return stepCommand{}, err
	}
	b := &command.Recover{Host: name, Instance: h.instance(), Proof: proofOption(w), RequireManualClear: w.flag("manual clear")}
	if process := processOption(w); process != "" {
		b.Instance = process
	}
	for rest, ok := w.option("passed"); ok && len(rest) == 2; rest, ok = w.option("passed") { // passed gpu0 driver
		b.Passed = append(b.Passed, model.PassedCheck{Device: rest[0], Check: storyChecks[rest[1]]})
	}
	b.Jobs, err = supervised(p, w)
	return stepCommand{body: b}, err
}

func parseLabels(p *player, w *words) (stepCommand, error) {
	name := w.next()
	h, err := p.host(name)
	if err != nil {
		return stepCommand{}, err
	}
	b := &command.LabelsReplace{Host: name, Instance: h.instance()}
	switch source := w.next(); source {
	case "detected":
		b.Source = model.Detected
	case "declared":
	default:
		return stepCommand{}, fmt.Errorf("unknown label source %q; use declared or detected", source)
	}
	for len(w.rest) > 0 {
		device := w.next()
		set, _, _, err := w.labels()
		if err != nil {
			return stepCommand{}, err
		}
		w.skip(",")
		b.Sets = append(b.Sets, model.DeviceLabels{Name: device, Labels: set})
	}
	return stepCommand{body: b}, nil
}

func parseSheet(p *player, w *words) (stepCommand, error) {
	name := w.next()
	h, err := p.host(name)
	if err != nil {
		return stepCommand{}, err
	}
	sheet := model.SheetText{}
	if len(w.rest) > 1 {
		sheet.Name = w.next()
	}
	sheet.Body = w.next()
	return stepCommand{body: &command.SheetPut{Host: name, Instance: h.instance(), Sheets: []model.SheetText{sheet}}}, nil
}

func parseFault(p *player, w *words) (stepCommand, error) {
	b := &command.DeviceFault{Device: w.next(), Detail: w.next()}
	if name, ok := w.value("until"); ok {
		b.Check = storyChecks[name]
	}
	if w.flag("from its agent") {
		name, _ := model.SplitDeviceID(b.Device)
		h, err := p.host(name)
		if err != nil {
			return stepCommand{}, err
		}
		b.Instance = h.instance()
	}
	return stepCommand{body: b}, nil
}

func parseClear(_ *player, w *words) (stepCommand, error) {
	return stepCommand{body: &command.DeviceClear{Device: w.next()}}, nil
}

func parseDrain(_ *player, w *words) (stepCommand, error) {
	b := drainOf(w)
	b.By = "root"
	if w.peek() != "" {
		b.Reason = w.next()
	}
	if word, ok := w.value("deadline"); ok {
		ms, err := parseMS(word)
		if err != nil {
			return stepCommand{}, err
		}
		b.DeadlineMS = &ms
	}
	return stepCommand{body: b}, nil
}

func parseUndrain(_ *player, w *words) (stepCommand, error) {
	b := drainOf(w)
	b.Off = true
	return stepCommand{body: b}, nil
}

func drainOf(w *words) *command.HostDrain {
	if w.skip("rack") {
		return &command.HostDrain{Rack: w.next()}
	}
	return &command.HostDrain{Host: w.next()}
}

func parseRetire(_ *player, w *words) (stepCommand, error) {
	if w.skip("host") {
		return stepCommand{body: &command.DeviceRetire{Host: w.next()}}, nil
	}
	return stepCommand{body: &command.DeviceRetire{Device: w.next()}}, nil
}
