//go:build cgo && linux

package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"rcd/model"
)

// driverFacts are shared by all GPUs.
type driverFacts struct {
	count int
	facts Facts
	// noManager is lacksFabricManager, once for all GPUs.
	noManager func() bool
}

// board is a GPU with its connections.
type board struct {
	GPU
	peers        []string // see NVML.peers
	unregistered bool     // the fabric has refused it, so it cannot use its links
}

// GPUs implements Library. It reads all GPUs concurrently, each in its own lane.
func (n *NVML) GPUs(ctx context.Context) ([]GPU, error) {
	n.followUpgrade(ctx)
	boards, err := n.boards(ctx)
	if err != nil {
		return nil, err
	}
	boards = slices.DeleteFunc(boards, func(b board) bool { return errors.Is(b.Err, errNotSupported) }) // for example without permission
	slices.SortFunc(boards, func(a, b board) int {
		if a.PCI == "" || b.PCI == "" { // an unknown address is last
			return cmp.Or(strings.Compare(b.PCI, a.PCI), cmp.Compare(a.Index, b.Index))
		}
		// Domains have four digits, or more when they are larger.
		return cmp.Or(cmp.Compare(len(a.PCI), len(b.PCI)), strings.Compare(a.PCI, b.PCI), cmp.Compare(a.Index, b.Index))
	})
	labelIslands(boards)
	gpus := make([]GPU, len(boards))
	for i, b := range boards {
		gpus[i] = b.GPU
	}
	return gpus, nil
}

// boards returns the GPUs in any order. While the driver is closed, these are the last known ones.
func (n *NVML) boards(ctx context.Context) ([]board, error) {
	driver, err := using(ctx, n, driverLane, n.driver)
	if err != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		if len(n.last) == 0 || !n.ready.Load() {
			err = n.ifStarting(err)
		}
		if !errors.Is(err, ErrNotReady) || len(n.last) == 0 {
			return nil, err
		}
		boards := slices.Collect(maps.Values(n.last))
		for i := range boards {
			boards[i].Err = err
		}
		return boards, nil
	}
	boards := make([]board, driver.count)
	var wait sync.WaitGroup
	for i := range boards {
		wait.Go(func() { boards[i] = n.gpu(ctx, i, driver) })
	}
	wait.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.last, func(index int, _ board) bool { return index >= driver.count })
	for i, b := range boards {
		if _, known := n.last[i]; !known && b.UUID != "" { // it has responded at another index
			boards[i] = board{GPU: GPU{Index: i, Err: b.Err}}
		}
	}
	return boards, nil
}

// driver returns the data that belongs to no single GPU.
func (n *NVML) driver() (driverFacts, error) {
	if _, err := n.open(); err != nil {
		return driverFacts{}, err
	}
	d := driverFacts{facts: Facts{"vendor": "nvidia"}, noManager: sync.OnceValue(n.lacksFabricManager)}
	count, ret := n.api.DeviceGetCount()
	if ret != nvml.SUCCESS {
		return driverFacts{}, n.failed("count the GPUs", ofHost(ret))
	}
	d.count = count
	if version, ret := query(n, "nvmlSystemGetDriverVersion", n.api.SystemGetDriverVersion); ret == nvml.SUCCESS {
		d.facts["driver"] = Text(version)
	}
	if version, ret := query(n, "nvmlSystemGetCudaDriverVersion", n.api.SystemGetCudaDriverVersion); ret == nvml.SUCCESS {
		d.facts["cuda"] = fmt.Sprintf("%d.%d", version/1000, version%1000/10)
	}
	return d, nil
}

// gpu returns the current data of a GPU, or its last known data.
func (n *NVML) gpu(ctx context.Context, index int, driver driverFacts) board {
	b, err := using(ctx, n, indexLane(index), func() (board, error) { return n.read(index, driver) })
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		b = n.last[index]
		if b.UUID == "" { // according to nvml.h, the first handle of a GPU initializes it
			err = n.ifStarting(err)
		}
		b.Index, b.Err = index, err
		return b
	}
	// The indexes change when the driver starts again without one of the GPUs.
	maps.DeleteFunc(n.last, func(_ int, old board) bool { return old.UUID == b.UUID })
	n.last[index] = b
	return b
}

// lastOf returns the last data of a GPU, which is zero if it has not been read.
func (n *NVML) lastOf(uuid string) board {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.last {
		if b.UUID == uuid {
			return b
		}
	}
	return board{}
}

// read reads all data of a GPU and omits what it does not support. Its address, instances and links
// stay as they were if their queries fail. A GPU without a UUID is an error.
func (n *NVML) read(index int, driver driverFacts) (board, error) {
	d, ret := n.api.DeviceGetHandleByIndex(index)
	if ret != nvml.SUCCESS {
		return board{}, n.failed(fmt.Sprintf("find GPU %d", index), ret)
	}
	uuid, ret := uuidOf(d)
	if ret != nvml.SUCCESS {
		return board{}, n.failed(fmt.Sprintf("read the UUID of GPU %d", index), ret)
	}
	last := n.lastOf(uuid)
	b := board{GPU: GPU{Index: index, UUID: uuid, PCI: last.PCI, Facts: maps.Clone(driver.facts)}}
	b.Facts["uuid"] = uuid
	var read reading
	if info, ret := query(n, "nvmlDeviceGetPciInfo", d.GetPciInfo); read.succeeded(ret) {
		b.PCI = pciAddress(info)
	}
	if b.PCI != "" {
		b.Facts["pci"] = b.PCI
		if node, ok := numaNode(n.sys, b.PCI); ok {
			b.Facts["numa"] = node
		}
	}
	name, ret := query(n, "nvmlDeviceGetName", d.GetName)
	read.set(b.Facts, "model", Text(name), ret)
	major, minor, ret := query2(n, "nvmlDeviceGetCudaComputeCapability", d.GetCudaComputeCapability)
	read.set(b.Facts, "compute_cap", fmt.Sprintf("%d.%d", major, minor), ret)
	beforeHopper := ret == nvml.SUCCESS && major < 9
	memory, ret := n.size(d)
	if ret == nvml.ERROR_NOT_SUPPORTED { // the GPU uses the memory of the host
		if memory.Total, memory.Free = HostMemory(); memory.Total != 0 {
			b.Facts["unified_memory"], ret = "true", nvml.SUCCESS
		}
	} else if ret == nvml.SUCCESS && IsIntegrated(name) { // the driver counts the page cache as used
		_, available := HostMemory()
		b.Facts["unified_memory"], memory.Free = "true", max(memory.Free, min(available, memory.Total))
	}
	read.set(b.Facts, "vram", mebibytes(memory.Total), ret)
	read.set(b.Facts, "vram_free", mebibytes(memory.Free), ret)
	ecc, _, ret := query2(n, "nvmlDeviceGetEccMode", d.GetEccMode)
	read.set(b.Facts, "ecc", onOff(ecc == nvml.FEATURE_ENABLED), ret)
	milliwatts, ret := query(n, "nvmlDeviceGetPowerManagementLimit", d.GetPowerManagementLimit)
	read.set(b.Facts, "power_limit", strconv.FormatUint(uint64(milliwatts)/1000, 10), ret)
	if ret := n.readMIG(d, &b, last, &read); ret != nvml.SUCCESS {
		return board{}, n.failed("list the instances of "+uuid, ret)
	}
	if read.lost != nvml.SUCCESS {
		return board{}, n.failed("read "+uuid, read.lost)
	}
	if !b.MIG {
		n.readFabric(d, &b, beforeHopper, driver.noManager)
		var sure bool
		if b.peers, sure = n.peers(d); !sure && last.peers != nil {
			b.peers = last.peers
		}
	}
	return b, nil
}

func uuidOf(d nvml.Device) (string, nvml.Return) {
	uuid, ret := d.GetUUID()
	return Text(uuid), ret
}

func pciAddress(info nvml.PciInfo) string {
	return fmt.Sprintf("%04x:%02x:%02x.0", info.Domain, info.Bus, info.Device)
}

// size returns the total and the free memory of a GPU or an instance.
func (n *NVML) size(d nvml.Device) (nvml.Memory, nvml.Return) {
	old, first := query(n, "nvmlDeviceGetMemoryInfo", d.GetMemoryInfo)
	if first == nvml.SUCCESS || meansLost(first) {
		return old, first
	}
	m, ret := query(n, "nvmlDeviceGetMemoryInfo_v2", d.GetMemoryInfo_v2)
	if ret != nvml.SUCCESS && first != nvml.ERROR_FUNCTION_NOT_FOUND {
		ret = first
	}
	return nvml.Memory{Total: m.Total, Free: m.Free}, ret
}

// readMIG sets the mode and the instances of a GPU. A list with gaps would retire devices, so it
// fails if it can neither read the instances of a split GPU nor keep the last ones.
func (n *NVML) readMIG(d nvml.Device, b *board, last board, read *reading) nvml.Return {
	mode, _, modeRet := query2(n, "nvmlDeviceGetMigMode", d.GetMigMode)
	b.MIG = modeRet == nvml.SUCCESS && mode == nvml.DEVICE_MIG_ENABLE
	read.set(b.Facts, model.MIGLabel, onOff(b.MIG), modeRet)
	if !b.MIG && (modeRet == nvml.SUCCESS || modeRet == nvml.ERROR_NOT_SUPPORTED) {
		return nvml.SUCCESS
	}
	parts, ret := n.parts(d)
	if b.MIG = b.MIG || last.MIG || len(parts) > 0; !b.MIG {
		return nvml.SUCCESS
	}
	b.Facts[model.MIGLabel] = onOff(true)
	if !read.succeeded(ret) {
		if !last.MIG {
			return ret
		}
		b.Instances = last.Instances
		return nvml.SUCCESS
	}
	for _, p := range parts {
		b.Instances = append(b.Instances, n.instance(p, b.Facts, read))
	}
	return nvml.SUCCESS
}

// part is the handle of an instance.
type part struct {
	nvml.Device
	uuid string
}

// isInstance reports whether a UUID is that of an instance.
func isInstance(uuid string) bool { return strings.HasPrefix(uuid, "MIG-") }

// parts returns the instances of a GPU. After a failure, some may be missing.
func (n *NVML) parts(d nvml.Device) (parts []part, failure nvml.Return) {
	succeeded := func(ret nvml.Return) bool {
		if ret != nvml.ERROR_NOT_FOUND && !meansUnsupported(ret) { // not found: no instance has this number
			failure = cmp.Or(failure, ret)
		}
		return ret == nvml.SUCCESS
	}
	most, ret := query(n, "nvmlDeviceGetMaxMigDeviceCount", d.GetMaxMigDeviceCount)
	if !succeeded(ret) || !n.has("nvmlDeviceGetMigDeviceHandleByIndex") {
		return nil, failure
	}
	for i := range most {
		if handle, ret := d.GetMigDeviceHandleByIndex(i); succeeded(ret) {
			if uuid, ret := uuidOf(handle); succeeded(ret) {
				parts = append(parts, part{handle, uuid})
			}
		}
	}
	return parts, failure
}

// instance reads an instance of the GPU with the facts whole.
func (n *NVML) instance(p part, whole Facts, read *reading) Instance {
	facts := maps.Clone(whole)
	facts["uuid"] = p.uuid
	delete(facts, "power_limit") // applies to all instances together
	delete(facts, "vram")
	delete(facts, "vram_free")
	if name, ret := query(n, "nvmlDeviceGetName", p.GetName); ret == nvml.SUCCESS && profileOf(name) != "" {
		facts[model.ProfileLabel] = Text(profileOf(name))
	}
	memory, ret := n.size(p.Device)
	read.set(facts, "vram", mebibytes(memory.Total), ret)
	read.set(facts, "vram_free", mebibytes(memory.Free), ret)
	where := ""
	if gi, ci, ret := n.position(p.Device); ret == nvml.SUCCESS {
		where = fmt.Sprintf("gi%d/ci%d", gi, ci)
	}
	return Instance{UUID: p.uuid, Part: where, Facts: facts}
}

// position returns the GPU instance and the compute instance of an instance.
func (n *NVML) position(d nvml.Device) (gi, ci int, ret nvml.Return) {
	gi, first := query(n, "nvmlDeviceGetGpuInstanceId", d.GetGpuInstanceId)
	ci, second := query(n, "nvmlDeviceGetComputeInstanceId", d.GetComputeInstanceId)
	return gi, ci, cmp.Or(first, second)
}

// profileOf returns the profile in the driver's name of an instance, such as 1g.10gb in "NVIDIA
// H100 80GB HBM3 MIG 1g.10gb", or "".
func profileOf(name string) string {
	_, profile, _ := strings.Cut(name, " MIG ")
	return strings.TrimSpace(profile)
}

// onOff formats a mode.
func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}
