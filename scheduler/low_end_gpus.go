package scheduler

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"rcd/model"
	"rcd/model/selector"
)

// A weak GPU is too small or too old for most programs, so it ranks last. A small GPU in a host
// that also has a much larger one is assumed to drive the display, and jobs use it only if they ask
// for it.
//
// Replaying the Raft log depends on these numbers, so changing them requires a new feature level.
const (
	smallBytes   = leastSize << 30
	displayRatio = 5
	// The wheels of PyTorch have no kernels below this compute capability.
	leastMajor, leastMinor = 7, 5
)

// UseWeakCards also ranks old GPUs and GPUs of exactly leastSize last, and prefers a mixed-model
// set to one that contains a last-ranked device. It has an effect only with UseSizes. Call it
// before adding any device.
func (s *Scheduler) UseWeakCards() { s.fleet.weak = true }

// isWeak reports whether a device with a size in GiB is small or old. Only NVIDIA cards have a
// compute capability.
func isWeak(d *model.Device, size int64) bool {
	if size <= leastSize {
		return true
	}
	capability, _ := d.Label("compute_cap")
	first, second, _ := strings.Cut(capability, ".")
	major, err := strconv.Atoi(first)
	minor, _ := strconv.Atoi(second) // 0 if it is missing
	return err == nil && cmp.Or(cmp.Compare(major, leastMajor), cmp.Compare(minor, leastMinor)) < 0
}

// DisplayCards returns the display GPUs among one host's devices. A MIG slice or a part is never a
// display GPU. When finding the host's largest GPU, a GPU's slices are added up, and a part has the
// size of its whole GPU.
func DisplayCards(ofHost []*model.Device) (cards []*model.Device) {
	var largest int64
	sliced := map[string]int64{} // total slice memory by PCI address; never iterated
	for _, d := range ofHost {
		size := cardBytes(d)
		if address, ok := d.Label("pci"); ok && IsSlice(d) {
			sliced[address] += size
			size = sliced[address]
		}
		largest = max(largest, size)
	}
	for _, d := range ofHost {
		size := cardBytes(d)
		if size > 0 && size>>30 <= leastSize && min(size, smallBytes)*displayRatio <= largest && !IsSlice(d) && !d.IsPart() {
			cards = append(cards, d)
		}
	}
	return cards
}

// cardBytes returns the nominal memory size of a GPU, or of the GPU that a part belongs to. It
// returns 0 if the size is unknown or the host no longer declares the device.
func cardBytes(d *model.Device) int64 {
	key := "vram"
	if d.IsPart() {
		key = model.WholeVRAMLabel
	}
	memory, ok := d.Label(key)
	if !ok || d.Absent {
		return 0
	}
	return selector.NewValue(memory).CardBytes()
}

// SameCard reports whether two versions of a device agree on every attribute that DisplayCards
// reads.
func SameCard(a, b *model.Device) bool {
	return a.Absent == b.Absent && !slices.ContainsFunc([]string{"vram", "pci", model.MIGLabel, model.PartLabel, model.WholeVRAMLabel}, func(key string) bool {
		x, _ := a.Label(key)
		y, _ := b.Label(key)
		return x != y
	})
}

// asksForDisplay reports whether a selector is specific enough to use display GPUs.
func asksForDisplay(sel selector.Selector) bool { return sel.Names("model") || sel.Names("uuid") }

// SkipsDisplay reports whether d is a display GPU that the selector does not ask for.
func SkipsDisplay(sel selector.Selector, d *model.Device) bool {
	return d.Display && !asksForDisplay(sel)
}

// dropDisplays removes the display cards from sets of devices that match a selector, unless it asks
// for them.
func dropDisplays(sel selector.Selector, displays bitset, sets ...bitset) {
	if asksForDisplay(sel) {
		return
	}
	for slot := range displays.all {
		for _, set := range sets {
			set.set(slot, false)
		}
	}
}
