package probe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// amdLibrary reads AMD GPUs from the files of the kernel. All methods may be called concurrently.
type amdLibrary struct {
	root    string // "/"
	lanes   lanes
	clients drmClients
}

// gpus returns the GPUs in the order of their PCI addresses, without indexes. The display adapter in
// a CPU is omitted if the host has a card; otherCard reports one that is known already.
func (a *amdLibrary) gpus(otherCard bool) []GPU {
	nodes := AMDNodes(a.root)
	small := func(n AMDNode) bool { return n.Small }
	if slices.ContainsFunc(nodes, small) && (otherCard || len(nodes) > 1 || adapters(a.root, pciAMD)+adapters(a.root, pciNVIDIA) > 1) {
		nodes = slices.DeleteFunc(nodes, small)
	}
	var gpus []GPU
	for _, n := range nodes {
		if n.part == 0 {
			gpus = append(gpus, GPU{UUID: n.gpuUUID, PCI: n.pci, Facts: a.facts(n), MIG: n.parts > 1})
		}
		g := &gpus[len(gpus)-1]
		facts := g.Facts
		if g.MIG {
			facts = maps.Clone(facts)
			facts["uuid"] = n.UUID
			if mode := sysText(n.pciDir, "current_compute_partition"); mode != "" {
				facts["profile"] = Text(strings.ToLower(mode))
			}
			g.Instances = append(g.Instances, Instance{UUID: n.UUID, Facts: facts})
		}
		if total, used, shared := a.memory(n); total > 0 {
			facts["vram"], facts["vram_free"] = mebibytes(total), mebibytes(total-min(used, total))
			if shared {
				facts["unified_memory"] = "true"
			}
		}
	}
	slices.SortFunc(gpus, func(x, y GPU) int { return cmp.Or(cmp.Compare(len(x.PCI), len(y.PCI)), strings.Compare(x.PCI, y.PCI)) })
	return gpus
}

// facts returns the labels that a GPU shares with its partitions.
func (a *amdLibrary) facts(n AMDNode) Facts {
	facts := Facts{
		"vendor": "amd", "model": Text(a.model(n)), "uuid": n.gpuUUID, "pci": n.pci, "gfx": n.target,
		// The driver has a version of its own only if it is installed apart from the kernel.
		"driver": Text(cmp.Or(sysText(a.root, "sys/module/amdgpu/version"), sysText(a.root, "proc/sys/kernel/osrelease"))),
	}
	if node, ok := numaNode(filepath.Join(a.root, "sys"), n.pci); ok {
		facts["numa"] = node
	}
	maps.DeleteFunc(facts, func(_, value string) bool { return value == "" })
	return facts
}

// model returns the name of a GPU. Only server cards store it. ROCm finds the others in a table of libdrm.
func (a *amdLibrary) model(n AMDNode) string {
	if name := sysText(n.pciDir, "product_name"); name != "" {
		return name
	}
	revision := strings.TrimPrefix(sysText(n.pciDir, "revision"), "0x")
	key := fmt.Sprintf("%04X,\t%s,\t", n.deviceID, strings.ToUpper(revision))
	for _, prefix := range []string{"opt/amdgpu", "usr"} {
		for line := range strings.Lines(sysText(a.root, prefix, "share/libdrm/amdgpu.ids")) {
			if name, ok := strings.CutPrefix(line, key); ok {
				return strings.TrimSpace(name)
			}
		}
	}
	return fmt.Sprintf("AMD GPU %04x", n.deviceID)
}

// memory returns the bytes that programs can allocate on a node, and those in use. shared: they are
// memory of the host.
func (a *amdLibrary) memory(n AMDNode) (total, used uint64, shared bool) {
	const publicHeap, privateHeap = 1, 2 // the heap types of the memory of a GPU
	var banks uint64
	for _, bank := range numberedEntries(filepath.Join(n.dir, "mem_banks")) {
		p := kfdProperties(filepath.Join(n.dir, "mem_banks", fmt.Sprint(bank), "properties"))
		if p["heap_type"] == publicHeap || p["heap_type"] == privateHeap {
			banks += p["size_in_bytes"]
		}
	}
	own, known := sysNumber(n.pciDir, "mem_info_vram_total")
	shared = known && banks > own
	if n.parts > 1 || own == 0 { // the counters of the card do not apply
		for _, p := range a.computing(n) {
			used += p.UsedBytes
		}
		return banks, used, shared
	}
	used, _ = sysNumber(n.pciDir, "mem_info_vram_used")
	if shared {
		mapped, _ := sysNumber(n.pciDir, "mem_info_gtt_used")
		return banks, used + mapped, true
	}
	return own, used, false
}

// node returns the node with a UUID. The error wraps ErrUnknown.
func (a *amdLibrary) node(uuid string) (AMDNode, error) {
	for _, n := range AMDNodes(a.root) {
		if n.UUID == uuid {
			return n, nil
		}
	}
	return AMDNode{}, fmt.Errorf("find %s: %w", uuid, ErrUnknown)
}

// Use implements Health.
func (a *amdLibrary) Use(ctx context.Context, uuid string) (Use, error) {
	return in(ctx, &a.lanes, uuid, func() (Use, error) {
		n, err := a.node(uuid)
		if err != nil {
			return Use{}, err
		}
		var use Use
		if total, used, shared := a.memory(n); !shared {
			// The kernel keeps little for itself, so what is in use before a job is that of other programs.
			use.TotalBytes, use.UsedBytes, use.Exact = total, used, total > 0
		}
		use.Processes, use.Unlisted = a.processes(n)
		return use, nil
	})
}

// State implements Health. It has only the utilisation, which the kernel measures for whole GPUs.
func (a *amdLibrary) State(ctx context.Context, uuid string) (State, error) {
	return in(ctx, &a.lanes, uuid, func() (State, error) {
		n, err := a.node(uuid)
		if err != nil || n.parts > 1 {
			return State{}, err
		}
		// A read of the sensor would wake the GPU or fail, depending on the kernel.
		if sysText(n.pciDir, "power/runtime_status") == "suspended" {
			return State{Measured: true, Idle: true}, nil
		}
		percent, ok := sysNumber(n.pciDir, "gpu_busy_percent")
		if !ok || percent > 100 {
			return State{}, nil
		}
		return State{Measured: true, Idle: percent == 0, Utilization: float64(percent) / 100}, nil
	})
}

// Watch implements Health.
func (a *amdLibrary) Watch(_ context.Context, uuid string, _ func(Event)) error {
	return fmt.Errorf("watch %s: %w", uuid, ErrNoEvents)
}
