package gpu

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/agent/probe"
)

// Variables that select GPUs. CUDA reads the first two. ROCm applies rocrVisible, and then hipVisible
// or, without that, cudaVisible to the GPUs that remain.
const (
	cudaVisible = "CUDA_VISIBLE_DEVICES"
	cudaOrder   = "CUDA_DEVICE_ORDER"
	rocrVisible = "ROCR_VISIBLE_DEVICES"
	hipVisible  = "HIP_VISIBLE_DEVICES"
)

// SelectsGPUs reports whether the value of a variable may depend on which GPUs a process can open.
func SelectsGPUs(variable string) bool {
	selectsCUDA := strings.HasPrefix(variable, "CUDA_") && strings.Contains(variable, "DEVICE")
	return selectsCUDA || variable == rocrVisible || variable == hipVisible
}

// inOrder returns devices in the order in which the driver counts their GPUs: by PCI address, and those
// without one by the number at the end of their names.
func (d *Devices) inOrder(devices []string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(devices), func(a, b string) int {
		x, y := d.bound[a], d.bound[b]
		m, _ := trailingInteger(a)
		n, _ := trailingInteger(b)
		return cmp.Or(cmp.Compare(len(x.PCI), len(y.PCI)), strings.Compare(x.PCI, y.PCI), cmp.Compare(m, n))
	})
}

// Environment returns the variables that limit a process outside of jobs to these devices, in the
// order of the driver. If a device of the host is known to be a GPU, they contain the UUIDs of the
// known ones, possibly none. Otherwise they contain the numbers at the end of the names, or nil if a
// name has none.
func (d *Devices) Environment(devices []string) map[string]string {
	return d.Access(context.Background(), Request{Devices: devices, Place: Outside}).Env
}

// variables returns the variables that limit a process to the GPUs of h. cuda and rocm are the names
// of these GPUs for the process.
func (h holding) variables(cuda, rocm []string) map[string]string {
	env := map[string]string{}
	// Even an empty cudaVisible would hide the GPUs of AMD.
	hideNVIDIA := len(rocm) == 0 && h.hostHasNVIDIA
	if len(cuda) > 0 || hideNVIDIA {
		// By default, CUDA orders GPUs by speed, unlike the driver.
		env[cudaVisible], env[cudaOrder] = strings.Join(cuda, ","), "PCI_BUS_ID"
	}
	// Ray fails if rocrVisible is set at all, also on the GPUs of NVIDIA.
	hideAMD := len(cuda) == 0 && h.hostHasAMD
	if len(rocm) > 0 || hideAMD {
		env[rocrVisible] = strings.Join(rocm, ",")
	}
	if len(cuda) > 0 && len(rocm) > 0 {
		env[hipVisible] = strings.Join(firstNumbers(len(rocm)), ",")
	}
	if len(env) == 0 {
		return nil
	}
	return env
}

// firstNumbers returns the numbers from 0 to n-1.
func firstNumbers(n int) (numbers []string) {
	for i := range n {
		numbers = append(numbers, strconv.Itoa(i))
	}
	return numbers
}

// numbersInNames returns the numbers at the end of the names of devices, or nil if one has none.
func numbersInNames(devices []string) (numbers []string) {
	for _, name := range devices {
		n, ok := trailingInteger(name)
		if !ok {
			return nil
		}
		numbers = append(numbers, strconv.Itoa(n))
	}
	return numbers
}

// hasPrefix reports whether a UUID of NVIDIA has the form that CUDA accepts. The driver of a Jetson
// omits the prefix.
func hasPrefix(uuid string) bool {
	return strings.HasPrefix(uuid, "GPU-") || strings.HasPrefix(uuid, "MIG-")
}

// cudaUUIDs returns the UUIDs of the held NVIDIA GPUs for CUDA.
func (h holding) cudaUUIDs() (uuids []string) {
	for _, g := range h.nvidia {
		if hasPrefix(g.UUID) {
			uuids = append(uuids, g.UUID)
		} else {
			uuids = append(uuids, "GPU-"+g.UUID)
		}
	}
	return uuids
}

// countTimeout limits the scan before a job. A GPU that has not responded by then counts as silent.
const countTimeout = 3 * time.Second

// cudaNumbers returns the numbers that CUDA has for the held NVIDIA GPUs, or nil if a number could
// name another GPU. CUDA counts the GPUs that work and that the process can open. The GPUs are
// scanned again, because one may have failed since the last scan.
func (d *Devices) cudaNumbers(ctx context.Context, h holding, place Place, filtered bool) []string {
	if len(h.nvidia) == 0 || slices.ContainsFunc(h.nvidia, func(g heldGPU) bool { return g.Parent != "" }) {
		return nil
	}
	if place == InContainer && !h.onWSL() {
		return firstNumbers(len(h.nvidia))
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	gpus, err := d.Library.GPUs(ctx)
	gpus = slices.DeleteFunc(slices.Clone(gpus), func(g probe.GPU) bool { return probe.IsAMD(g.UUID) })
	if filtered && h.filterCovers(gpus) {
		return firstNumbers(len(h.nvidia))
	}
	if filtered || err != nil {
		return nil
	}
	return h.indexes(gpus)
}

// filterCovers reports whether the filter has a node for each of these GPUs, and the held ones are
// still whole.
func (h holding) filterCovers(gpus []probe.GPU) bool {
	for _, g := range gpus {
		_, known := h.cardOf(g.PCI, g.UUID)
		lacksNode := !known && g.PCI+g.UUID != ""
		heldAndSplit := g.MIG && h.holds(g.UUID)
		if lacksNode || heldAndSplit {
			return false
		}
	}
	return len(gpus) <= len(h.cards)
}

// indexes returns the numbers of the held GPUs for a process that can open all GPUs, or nil if CUDA
// may count differently than the driver.
func (h holding) indexes(gpus []probe.GPU) []string {
	// In a container, /proc lists all GPUs of the machine, but CUDA counts only those in /dev.
	allInDev := !slices.ContainsFunc(gpus, func(g probe.GPU) bool {
		c, known := h.cardOf(g.PCI, g.UUID)
		return !known || !c.inDev
	})
	inKernel := 0
	for _, c := range h.cards {
		if c.pci != "" && (c.inDev || !allInDev) {
			inKernel++
		}
	}
	if inKernel > len(gpus) {
		return nil
	}
	var places, indexes []int
	for place, g := range gpus {
		orderUnknown := g.PCI == "" && len(gpus) > 1
		if g.Err != nil || g.MIG || orderUnknown {
			return nil
		}
		if h.holds(g.UUID) {
			places, indexes = append(places, place), append(indexes, g.Index)
		}
	}
	// Programs such as vLLM pass the numbers to the driver, too.
	slices.Sort(indexes)
	if len(places) != len(h.nvidia) || !slices.Equal(places, indexes) {
		return nil
	}
	var numbers []string
	for _, place := range places {
		numbers = append(numbers, strconv.Itoa(place))
	}
	return numbers
}
