package gpu

import (
	"cmp"
	"context"
	"slices"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/model"
)

// Place is where a process runs.
type Place uint8

// The places.
const (
	Outside     Place = iota // a script of the operator, which can open all GPUs
	OnHost                   // a job, under the device filter if the host has it
	InContainer              // a job in a container
)

// Request asks for the access of a process to devices.
type Request struct {
	Devices []string
	Files   map[string][]string // the configured device files, by device
	Place   Place
	UUIDs   bool // name GPUs by UUID, also in a job
}

// Access is how a process gets its devices and no others.
type Access struct {
	// Env selects the GPUs. It is right only if Closed is enforced, and in a container only with the
	// fields below.
	Env    map[string]string
	Closed []proc.DeviceNode
	UUIDs  []string // of the GPUs, as in their labels
	GPUs   int      // their number, including simulated ones

	// Only for a container.
	ToolkitNames []string // of the NVIDIA GPUs, for the NVIDIA Container Toolkit
	ToolkitFiles []string // the device files that the toolkit adds for them
	Files        []string // all other device files
	Groups       []uint32 // that may open the files of AMD GPUs
}

// Access decides which GPUs a process can open, and under which names. Jobs get numbers where these
// are certain, because many programs accept nothing else. For that it may scan the GPUs, for a few
// seconds or until ctx ends.
func (d *Devices) Access(ctx context.Context, r Request) Access {
	if slices.ContainsFunc(r.Devices, model.IsSlot) {
		return d.slotAccess(r.Place)
	}
	h := d.holdingOf(r.Devices, r.Files)
	a := Access{UUIDs: h.uuids, GPUs: len(h.nvidia) + len(h.renderMinors)}
	if r.Place != Outside {
		if nodes := d.foreignNodes(h); len(nodes) > 0 && d.canClose() {
			a.Closed = nodes
		}
	}
	if r.Place == InContainer {
		h.addContainerDevices(&a)
	}
	if a.GPUs == 0 && !h.hostHasNVIDIA && !h.hostHasAMD { // only the names are known
		numbers := numbersInNames(h.devices)
		if r.Place == InContainer && len(h.files) > 0 { // it has no other GPUs
			numbers = firstNumbers(len(numbers))
		}
		a.Env, a.GPUs = h.variables(numbers, nil), h.gpusByName
		return a
	}
	byUUID, filtered := r.UUIDs || r.Place == Outside, len(a.Closed) > 0
	amdFiltered := filtered && len(h.amd) > 0
	onlyOwnAMD := amdFiltered || r.Place == InContainer
	cuda := h.cudaUUIDs()
	if !byUUID {
		if numbers := d.cudaNumbers(ctx, h, r.Place, filtered); numbers != nil {
			cuda = numbers
		}
	}
	a.Env = h.variables(cuda, h.rocmNames(byUUID, onlyOwnAMD))
	return a
}

// holding is the GPUs of some devices and those of the host, at one moment.
type holding struct {
	root         string
	devices      []string // in the order of the driver
	uuids        []string
	nvidia       []heldGPU
	renderMinors []int    // N of /dev/dri/renderDN for each held AMD GPU, sorted
	files        []string // configured for the devices that are no NVIDIA GPUs
	gpusByName   int      // devices that are simulated, or named like a GPU

	cards []card          // all NVIDIA GPUs
	amd   []probe.AMDNode // all AMD GPUs
	// A device of the host is known to be such a GPU.
	hostHasNVIDIA, hostHasAMD bool
}

// heldGPU is the NVIDIA GPU or MIG instance of a device.
type heldGPU struct {
	binding
	device string
}

// holdingOf finds the GPUs of devices. files are the configured ones, by device. A part holds
// its whole GPU.
func (d *Devices) holdingOf(devices []string, files map[string][]string) holding {
	devices = d.cardNames(devices)
	h := holding{root: cmp.Or(d.Root, "/"), devices: d.inOrder(devices)}
	h.cards, h.amd = findCards(h.root), probe.AMDNodes(h.root)
	bound := map[string]binding{}
	d.mu.Lock()
	for _, device := range d.declared {
		if b, ok := d.bound[device.Name]; ok && !device.Simulated && d.Library != nil {
			bound[device.Name] = b
			h.hostHasAMD = h.hostHasAMD || probe.IsAMD(b.UUID)
			h.hostHasNVIDIA = h.hostHasNVIDIA || !probe.IsAMD(b.UUID)
		}
		if _, _, named := gpuNumber(device.Name); (named || device.Simulated) && slices.Contains(devices, device.Name) {
			h.gpusByName++
		}
	}
	d.mu.Unlock()
	for _, name := range h.devices {
		b, isBound := bound[name]
		if isBound {
			h.uuids = append(h.uuids, b.UUID)
		}
		if isBound && !probe.IsAMD(b.UUID) {
			h.nvidia = append(h.nvidia, heldGPU{b, name})
			continue
		}
		h.files = append(h.files, files[name]...)
		h.renderMinors = append(h.renderMinors, renderMinors(h.root, files[name], h.amd)...)
		if i := slices.IndexFunc(h.amd, func(n probe.AMDNode) bool { return n.UUID == b.UUID }); i >= 0 {
			h.renderMinors = append(h.renderMinors, h.amd[i].Minor)
		}
	}
	slices.Sort(h.renderMinors)
	h.renderMinors = slices.Compact(h.renderMinors)
	return h
}

// holds reports whether the NVIDIA GPU with a UUID is held.
func (h holding) holds(uuid string) bool {
	return slices.ContainsFunc(h.nvidia, func(g heldGPU) bool { return g.UUID == uuid })
}

// cardOf returns the card of an NVIDIA GPU.
func (h holding) cardOf(pci, uuid string) (card, bool) {
	for _, c := range h.cards {
		samePCI := c.pci != "" && c.pci == pci
		sameUUID := c.uuid != "" && c.uuid == uuid
		if samePCI || sameUUID {
			return c, true
		}
	}
	return card{}, false
}
