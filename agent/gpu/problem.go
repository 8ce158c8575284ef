package gpu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/agent/probe"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

const (
	// hungFor is how long a GPU that has worked may not respond before its device leaves the pool. A
	// driver that loads firmware or resets another GPU blocks for about ten seconds.
	hungFor = 10 * time.Second
	// silentFor is how long a job that was already placed waits for a GPU that does not respond, and how
	// long the agent waits for MIG instances.
	silentFor = 2 * time.Minute
	// absentFor is the same for a driver that is not loaded or not ready, as after a boot.
	absentFor = 30 * time.Second
)

// cause is the kind of reason why a device cannot be used.
type cause uint8

const (
	causeBroken  cause = iota // an operator must check the card or the configuration
	causeMissing              // the driver does not list the card of an automatic device
	causeChanged              // the GPU was split or joined, or its devices are about to change
	causeLate                 // its MIG instance may still be created
	causeDriver               // the driver is not loaded or not ready
	causeHung                 // the driver does not respond
)

// problem is why a device cannot be used.
type problem struct {
	cause cause
	fault model.Fault
	since time.Time // of this cause
	// raiseAfter is when the device leaves the pool, and failAfter when a job stops waiting for it.
	raiseAfter, failAfter time.Duration
	raised                bool
}

// problemOf returns the problem of a device in a scan, if it has one. The caller holds mu.
func (d *Devices) problemOf(name string, r result) (problem, bool) {
	p := problem{fault: model.Fault{Device: name, Check: model.CheckDriver}, since: time.Now()}
	if u, silent := r.silent[name]; silent {
		if errors.Is(u.err, probe.ErrAbsent) || errors.Is(u.err, probe.ErrNotReady) {
			p.cause, p.failAfter, p.fault.Detail = causeDriver, absentFor, u.err.Error()
			return p, true
		}
		p.cause, p.failAfter, p.fault.Detail = causeHung, silentFor, fmt.Sprintf("%v; check dmesg", u.err)
		if d.seen[name] {
			p.raiseAfter = hungFor
		}
		return p, true
	}
	why, gone := r.gone[name]
	p.cause, p.fault.Detail = r.causes[name], why
	switch p.cause {
	case causeLate:
		p.failAfter = silentFor
	case causeBroken:
		p.fault.Check = model.CheckNone
		// After a boot, MIG instances exist only when a service has created them again.
		if r.bindings[name].Parent != "" && !d.seen[name] {
			p.raiseAfter, p.failAfter = silentFor, silentFor
		}
	}
	return p, gone
}

// judgeAll stores the problems that a scan has found. It returns the faults that are new, and those
// that were raised before and still hold. The caller holds mu.
func (d *Devices) judgeAll(r result) (fresh, standing []model.Fault) {
	before := d.problems
	d.problems, d.passed = map[string]problem{}, nil
	for _, device := range d.declared {
		if device.Simulated {
			continue
		}
		name := device.Name
		old, had := before[name]
		p, has := d.problemOf(name, r)
		if !has {
			if old.raised {
				d.Log.Info("the GPU of a device can be used again", "device", name, "needs_rc_clear", old.fault.Check == model.CheckNone, "before", old.fault.Detail)
			}
			_, found := r.found[name]
			d.seen[name] = d.seen[name] || found
			if found || r.blind == nil { // or it has turned out to be no GPU
				for _, each := range d.Names(name) {
					d.passed = append(d.passed, model.PassedCheck{Device: each, Check: model.CheckDriver})
				}
			}
			continue
		}
		b := r.bindings[name]
		p.fault.Cause = commonCause(cmp.Or(r.common[name], p.fault.Detail), b.UUID, b.Parent)
		if had && old.cause == p.cause {
			p.since = old.since
		}
		alreadyRaised := old.raised && old.fault.Check == p.fault.Check
		p.raised = time.Since(p.since) >= p.raiseAfter || alreadyRaised
		switch {
		case old.raised && old.fault == p.fault:
			standing = append(standing, p.fault)
		case p.raised:
			fresh = append(fresh, p.fault)
		}
		d.problems[name] = p
	}
	return fresh, standing
}

// maxCause limits the cause of a fault, in bytes. It is a part of one line of rc status.
const maxCause = 400

// commonCause returns a text as the Cause of a fault. Errors of the driver name the UUIDs that it was
// called with.
func commonCause(text string, uuids ...string) string {
	for _, uuid := range uuids {
		if uuid != "" {
			text = strings.ReplaceAll(text, uuid, "the GPU")
		}
	}
	return textfmt.Marked(text, maxCause)
}

// takeOut removes a device from the pool until an operator returns it.
func (d *Devices) takeOut(name, detail string) { d.raise(model.Fault{Device: name, Detail: detail}) }

// raise reports a fault and logs errors. The device stays out of the pool even if the disk fails.
// The caller does not hold mu.
func (d *Devices) raise(f model.Fault) {
	var err error
	switch {
	case d.Report != nil:
		err = d.Report(f)
	case f.Check != model.CheckNone && d.CheckedFault != nil:
		err = d.CheckedFault(f)
	default:
		err = d.Fault(f.Device, f.Detail)
	}
	if err != nil {
		d.Log.Error("could not store the fault of a device; it lasts only until the agent restarts", "device", f.Device, "err", err)
	}
}

// Passed returns CheckDriver for each device that was usable in the last scan.
func (d *Devices) Passed() []model.PassedCheck {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.passed)
}

// Trouble is why devices cannot be used. The zero value means that they can.
type Trouble struct {
	Faults []model.Fault
	// Origin is the device if a card or its configuration is the cause, otherwise the host.
	Origin model.Origin
}

func (t *Trouble) add(p problem) {
	t.Faults = append(t.Faults, p.fault)
	if p.cause == causeBroken || p.cause == causeMissing {
		t.Origin = model.OriginDevice
	} else if t.Origin != model.OriginDevice {
		t.Origin = model.OriginHost
	}
}

// problemFor returns the stored problem of a device. A part has that of its GPU. The caller holds mu.
func (d *Devices) problemFor(name string) (problem, bool) {
	p, has := d.problems[d.cardName(name)]
	p.fault.Device = name
	return p, has
}

// Obstacles returns why a job cannot start on devices. If looked is not nil, the job should wait,
// because the GPUs may still become usable; call Obstacles again when looked is closed.
func (d *Devices) Obstacles(devices []string) (t Trouble, looked <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.Library == nil {
		return t, nil
	}
	for _, name := range devices {
		card := d.cardName(name)
		switch p, has := d.problemFor(name); {
		case has && time.Since(p.since) >= p.failAfter:
			t.add(p)
		case has, d.isGPU(card) && !d.seen[card]:
			looked = d.looked
		}
	}
	if len(t.Faults) > 0 {
		return t, nil
	}
	return t, looked
}

// Unfit is Obstacles with the reasons by device.
func (d *Devices) Unfit(devices []string) (reasons map[string]string, looked <-chan struct{}) {
	t, looked := d.Obstacles(devices)
	for _, f := range t.Faults {
		if reasons == nil {
			reasons = map[string]string{}
		}
		reasons[f.Device] = f.Detail
	}
	return reasons, looked
}

// Examine scans the GPUs after a job has failed, and returns why some of its devices cannot be used.
func (d *Devices) Examine(ctx context.Context, devices []string) (t Trouble) {
	if !slices.ContainsFunc(devices, func(name string) bool { return d.UUID(name) != "" }) {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	if _, err := d.Look(ctx); err != nil {
		d.Log.Warn("GPUs not found after a failed job", "devices", devices, "err", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range devices {
		if p, has := d.problemFor(name); has {
			t.add(p)
		}
	}
	return t
}

// Missing is Examine with the reasons as one text, which is "" if all devices can be used.
func (d *Devices) Missing(ctx context.Context, devices []string) string {
	return model.Details(d.Examine(ctx, devices).Faults)
}
