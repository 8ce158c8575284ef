package model

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A CPU slot is a device without hardware that runs one CPU-only job. It is allocated to jobs and
// can be taken out of service like any other device, with the same leases and fencing tokens.
// However, it is visible only to requests that ask for slots.

// MaxSlots limits the number of CPU slots on a host. Slots do not count towards
// Settings.MaxDevicesInHost.
const MaxSlots = 64

// MinMemoryBytes is the minimum JobSpec.MemoryBytes. A smaller value probably lacks its unit.
const MinMemoryBytes = 16 << 20

// Device labels against which a job's requests for a CPU slot, memory and CPUs are matched.
const (
	// SlotLabel is the label that marks a device as a CPU slot. A selector matches a slot only if
	// it mentions this key.
	SlotLabel = "rcd_slot"
	// MemoryLabel is the memory of the host in bytes, and CPUsLabel the number of its CPUs.
	MemoryLabel = "mem_total_bytes"
	CPUsLabel   = "cpus"
)

// slotPrefix begins the name of every CPU slot. It cannot clash with other devices, because their
// names cannot contain a slash.
const slotPrefix = "cpu/"

// SlotName returns the name of a host's slot n, counting from 0.
func SlotName(n int) string { return slotPrefix + strconv.Itoa(n) }

// IsSlot reports whether a text is the name or the ID of a CPU slot, such as cpu/0 or box:cpu/0.
func IsSlot(device string) bool {
	return strings.HasPrefix(device[strings.LastIndexByte(device, ':')+1:], slotPrefix)
}

// IsSlot reports whether the device is a CPU slot: capacity for one job that uses no GPU.
func (d *Device) IsSlot() bool { return IsSlot(d.Name) }

// CountDevices returns how many of the device IDs are not CPU slots.
func CountDevices(ids []string) (n int) {
	for _, id := range ids {
		if !IsSlot(id) {
			n++
		}
	}
	return n
}

// HasRequirements reports whether the job asks to run without a GPU, or for memory or CPUs.
func (s *JobSpec) HasRequirements() bool { return s.NoGPU || s.MemoryBytes != 0 || s.CPUs != 0 }

// requirementTerms returns the selector terms that SelectHosts adds for the job's slot, memory and
// CPU requirements. The first term uses SlotLabel, which no submitted selector may contain, so
// withoutRequirements can find where the added terms begin.
func (s *JobSpec) requirementTerms() string {
	terms := SlotLabel
	if !s.NoGPU {
		terms = "!" + SlotLabel
	}
	if s.MemoryBytes != 0 {
		terms += fmt.Sprintf(",%s>=%d", MemoryLabel, s.MemoryBytes)
	}
	if s.CPUs != 0 {
		terms += fmt.Sprintf(",%s>=%d", CPUsLabel, s.CPUs)
	}
	return terms
}

func withoutRequirements(selector string) string {
	if before, _, found := strings.Cut(selector, SlotLabel); found {
		return strings.TrimSuffix(strings.TrimSuffix(before, "!"), ",")
	}
	return selector
}

// checkRequirements validates the slot and memory options against the job's other options.
func (s *JobSpec) checkRequirements() error {
	pinned := s.PinnedDevices()
	switch {
	case s.MemoryBytes != 0 && s.MemoryBytes < MinMemoryBytes:
		return errors.New("the memory of a job must be at least 16M; give a size with a unit, such as 64G")
	case s.NoGPU && (s.Count > 1 || s.Hosts > 1):
		return errors.New("a job without a GPU runs in one slot of one host; omit the numbers of devices and hosts")
	case s.NoGPU && CountDevices(pinned) > 0:
		return errors.New("a job without a GPU cannot name a device; choose its host with a selector, such as host=NAME")
	case len(pinned) > 1 && slices.ContainsFunc(pinned, IsSlot):
		return errors.New("a job can have one slot, and no other device with it; name only one")
	}
	return nil
}

// checkSubmittedSelector rejects a selector that uses SlotLabel or PartLabel directly.
func (s *JobSpec) checkSubmittedSelector() error {
	if strings.Contains(s.Selector, SlotLabel) {
		return fmt.Errorf("the selector of a job cannot use %s; request no GPU instead (--gpus 0)", SlotLabel)
	}
	if strings.Contains(s.Selector, PartLabel) { // partsTerm contains it too
		return fmt.Errorf("the selector of a job cannot use %s; to share a GPU, state the GPU memory that the job needs (--vram)", PartLabel)
	}
	return nil
}

// FormatMemory formats an amount of memory as --mem accepts it, such as 64G or 62.7G. It rounds
// down, so a request for a host's printed memory always fits on that host.
func FormatMemory(bytes int64) string {
	for i, unit := range [...]string{"T", "G", "M", "K"} {
		size := int64(1) << (40 - 10*i)
		whole, tenth := bytes/size, bytes%size*10/size
		switch {
		case whole == 0:
		case tenth == 0:
			return fmt.Sprintf("%d%s", whole, unit)
		default:
			return fmt.Sprintf("%d.%d%s", whole, tenth, unit)
		}
	}
	return strconv.FormatInt(bytes, 10)
}
