package model

import (
	"errors"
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
	// WholeVRAMLabel is, on a part, the vram label that its GPU would have if it were whole.
	WholeVRAMLabel = "gpu_vram"
	// MaxParts is the maximum number of parts of a GPU.
	MaxParts = 16
	// MinPartBytes is the smallest PartBytes. A CUDA context alone takes several hundred MiB.
	MinPartBytes = 2 << 30
	// MinVRAMBytes is the minimum JobSpec.VRAMBytes. A smaller value probably lacks its unit.
	MinVRAMBytes = 16 << 20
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
// that GPU. For any other name, it returns the name and 1. An operator may have named a whole GPU like
// a part, so use Device.IsPart where the device is known.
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

// GPU returns the ID of the GPU that the device is a part of, and the number of its parts. For any
// other device, it returns the device's own ID and 1.
func (d *Device) GPU() (id string, parts int) {
	if id, parts = GPUOf(d.ID); parts > 1 && d.IsPart() {
		return id, parts
	}
	return d.ID, 1
}

// Overlaps reports whether two devices use the same GPU memory, because they belong to different
// divisions of one GPU.
func (d *Device) Overlaps(other *Device) bool {
	gpu, parts := d.GPU()
	otherGPU, otherParts := other.GPU()
	return gpu == otherGPU && parts != otherParts
}

// MayShareGPU reports whether the job can get a part without naming it: it states its GPU memory,
// and takes one device on one host.
func (s *JobSpec) MayShareGPU() bool { return s.VRAMBytes != 0 && s.PerHost() == 1 && s.Hosts <= 1 }

// VRAMSelector returns the selector for the devices that have this much GPU memory. As in a user's
// selector, a whole GPU counts with its advertised size. The label of a part is compared as it is.
func VRAMSelector(bytes int64) string { return fmt.Sprintf("vram>=%d", bytes) }

// partsTerm is selector.PartsTerm. This package cannot import that one.
const partsTerm = "!rcd_parts_excluded"

// vramTerms returns the selector terms that SelectHosts adds for VRAMBytes, each after a comma.
func (s *JobSpec) vramTerms() string {
	switch {
	case s.MayShareGPU():
		return "," + VRAMSelector(s.VRAMBytes) + "," + partsTerm
	case s.VRAMBytes != 0:
		return "," + VRAMSelector(s.VRAMBytes)
	}
	return ""
}

// checkVRAM validates VRAMBytes against the job's other options.
func (s *JobSpec) checkVRAM() error {
	switch {
	case s.VRAMBytes == 0:
		return nil
	case s.VRAMBytes < MinVRAMBytes:
		return errors.New("the GPU memory of a job must be at least 16M; give a size with a unit, such as 10G")
	case s.NoGPU || IsSlot(s.Pinned):
		return errors.New("a job without a GPU has no GPU memory; omit --vram, or request a GPU")
	}
	return nil
}
