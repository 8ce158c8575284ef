package model

import (
	"fmt"
	"strconv"
	"strings"
)

// An operator can divide a GPU into equal parts. Each part is a device with its own exclusive
// lease, and has a share of the GPU's memory. Only a job that states its GPU memory
// (JobSpec.VRAMBytes) or names the part can get one.

const (
	// PartLabel marks a device as a part of a GPU. The lease table sets it.
	PartLabel = "rcd_part"
	// MaxParts is the most parts into which a GPU can be divided.
	MaxParts = 16
	// MinPartBytes is the smallest PartBytes. A CUDA context alone takes several hundred MiB.
	MinPartBytes = 2 << 30
)

// PartNames returns the devices of a GPU that is divided into the given number of parts, such as
// gpu3-1of2 and gpu3-2of2. With fewer than two parts, the only device is the GPU itself. A name
// includes the number of parts, so that it never refers to two different sizes.
func PartNames(gpu string, parts int) []string {
	if parts < 2 {
		return []string{gpu}
	}
	names := make([]string, parts)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%dof%d", gpu, i+1, parts)
	}
	return names
}

// GPUOf reverses PartNames: it returns the GPU of a device name or ID, and the number of parts of
// that GPU. For any other name, it returns the name and 1. A whole GPU may have been given such a
// name by hand, so use Device.IsPart where the device is known.
func GPUOf(device string) (gpu string, parts int) {
	dash := strings.LastIndexByte(device, '-')
	before, after, found := strings.Cut(device[dash+1:], "of")
	if dash < 1 || !found {
		return device, 1
	}
	part, parts := partNumber(before), partNumber(after)
	if part < 1 || parts < max(part, 2) || parts > MaxParts {
		return device, 1
	}
	return device[:dash], parts
}

// partNumber parses a number as PartNames writes it, or returns 0.
func partNumber(text string) int {
	if n, err := strconv.Atoi(text); err == nil && strconv.Itoa(n) == text {
		return n
	}
	return 0
}

// PartBytes returns the memory limit of each part of a GPU. The parts share 97% of the GPU's
// memory, because the driver reserves the rest.
func PartBytes(gpuBytes uint64, parts int) uint64 { return gpuBytes / 100 * 97 / uint64(parts) }

// PartVRAM returns the vram label of a part. It is PartBytes rounded down to whole GiB, so a job
// that stays within its request is never stopped.
func PartVRAM(gpuBytes uint64, parts int) string {
	return fmt.Sprintf("%dG", PartBytes(gpuBytes, parts)>>30)
}

// IsPart reports whether the device is a part of a GPU.
func (d *Device) IsPart() bool {
	_, is := d.Label(PartLabel)
	return is
}
