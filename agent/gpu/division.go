package gpu

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"rcd/agent/probe"
	"rcd/model"
)

// A divided GPU has one binding, under its own name, and nothing is stored about its parts. This
// file translates between the two. The agent does not know whether the cluster uses the parts or
// the whole GPU, so it reports on both.

// Card returns the GPU and the number of parts for the name of a part, such as gpu3 and 4 for
// gpu3-1of4. For a whole device, it returns the name and 1. It also accepts the parts of an earlier
// division, which may still have jobs. It takes no lock.
func (d *Devices) Card(name string) (card string, parts int) {
	if slices.ContainsFunc(d.Devices, func(device Device) bool { return device.Name == name }) {
		return name, 1 // even if it is named like a part
	}
	return model.GPUOf(name)
}

// IsPart reports whether a name is that of a part, in the current division or an earlier one. It
// takes no lock.
func (d *Devices) IsPart(name string) bool {
	_, parts := d.Card(name)
	return parts > 1
}

// cardName is Card without the number.
func (d *Devices) cardName(name string) string {
	card, _ := d.Card(name)
	return card
}

// Parts returns the names of the parts that a device offers, or nil if it is whole. It takes no lock.
func (d *Devices) Parts(card string) []string {
	i := slices.IndexFunc(d.Devices, func(device Device) bool { return device.Name == card })
	if i < 0 || d.Devices[i].Parts < 2 {
		return nil
	}
	return model.PartNames(card, d.Devices[i].Parts)
}

// Names returns the names under which a device can get a new lease: its own, followed by Parts. It
// takes no lock.
func (d *Devices) Names(card string) []string { return append([]string{card}, d.Parts(card)...) }

// onAllNames returns a copy of each fault for every name of its device.
func (d *Devices) onAllNames(faults ...model.Fault) (all []model.Fault) {
	for _, f := range faults {
		for _, name := range d.Names(f.Device) {
			f.Device = name
			all = append(all, f)
		}
	}
	return all
}

// whyUndivided returns why this host cannot tell which job owns a device's memory, or "" if it
// can. Without that, the agent could not stop a job that outgrows its part.
func whyUndivided(d Device, root string, lib probe.Library) string {
	_, err := os.Lstat(filepath.Join("/", root, wslFile))
	switch {
	case d.opaque:
		return "its files do not belong to a single GPU that the agent monitors"
	case lib == nil:
		return "the agent uses no GPU driver"
	case err == nil:
		return "the driver on WSL2 does not report the GPU memory of each process"
	case !probe.SeesHostPIDs():
		return "the agent runs in a container and cannot match the driver's process IDs to jobs (use --pid=host)"
	}
	return ""
}

// offered returns the devices as this host offers them, and a notice for each GPU that stays whole
// although it is configured with parts.
func offered(devices []Device, root string, lib probe.Library) (all []Device, notices []string) {
	all = slices.Clone(devices)
	for i, d := range all {
		if d.Parts < 2 || (d.Simulated && !d.opaque) {
			continue
		}
		if why := whyUndivided(d, root, lib); why != "" {
			all[i].Parts = 0
			notices = append(notices, d.Name+" is offered whole instead of in parts, because "+why)
		}
	}
	return all, notices
}

// cardNames is cardName for several names.
func (d *Devices) cardNames(names []string) (cards []string) {
	for _, name := range names {
		cards = append(cards, d.cardName(name))
	}
	return cards
}

// checkDivisions marks a device as unusable if it cannot be divided as configured. It returns to
// service when the configuration is corrected.
func (b *binder) checkDivisions() {
	for _, d := range b.devices {
		_, isSilent := b.silent[d.Name]
		_, isGone := b.gone[d.Name]
		if d.Parts < 2 || d.Simulated || isSilent || isGone {
			continue
		}
		u, found := b.found[d.Name]
		switch {
		case !found && b.blind != nil:
			b.silent[d.Name] = unit{err: b.blind}
		case !found:
			b.refuseParts(d.Name, "only NVIDIA and AMD GPUs can have parts; remove parts, or set uuid or pci")
		case u.parent != "":
			b.refuseParts(d.Name, "a MIG instance or an AMD partition cannot have parts; remove parts")
		default:
			if err := probe.CheckParts(u.facts["vram"], d.Parts); err != nil {
				b.refuseParts(d.Name, err.Error())
			}
		}
	}
}

// refuseParts makes a device unusable because of its division. why must end with the remedy.
func (r *result) refuseParts(name, why string) {
	delete(r.found, name)
	r.gone[name], r.causes[name] = why+", then restart the agent", causeChanged
}

// refuseUnlisted marks a divided GPU as unusable if its driver cannot list its processes. After the
// first successful list, it does not ask the driver again.
func (d *Devices) refuseUnlisted(ctx context.Context, r *result) {
	health, has := d.Library.(probe.Health)
	for _, device := range d.Devices {
		u, found := r.found[device.Name]
		if _, lists := d.listing.Load(u.uuid); !has || !found || lists || device.Parts < 2 {
			continue
		}
		switch use, err := health.Use(ctx, u.uuid); {
		case err != nil: // the next scan asks again
		case use.Unlisted:
			r.refuseParts(device.Name, "the driver does not list the GPU's processes, so a job that outgrows its part could not be stopped; remove parts")
		default:
			d.listing.Store(u.uuid, true)
		}
	}
}
