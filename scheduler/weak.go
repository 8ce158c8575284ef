package scheduler

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"rcd/model"
	"rcd/model/selector"
)

// Most programs fail on a weak card: it has too little memory, or is too old for them. Weak cards come last. A
// small one beside a much larger card is there for the display, so a job does not even get it last.
//
// Log entries depend on these numbers: a change needs a new feature level.
const (
	smallBytes   = leastSize << 30
	displayRatio = 5
	// The wheels of PyTorch have no kernels below this compute capability.
	leastMajor, leastMinor = 7, 5
)

// UseWeakCards makes cards of exactly leastSize and old cards come last too, and a set with a device that comes
// last worse than one of mixed cards. It has an effect only with UseSizes. Call it before the first device.
func (s *Scheduler) UseWeakCards() { s.fleet.weak = true }

// isWeak reports whether a device with a size in GiB is small or old. Only NVIDIA cards have a compute capability.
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

// DisplayCards returns those of the devices of one host that are display cards. A slice is never one, and the
// slices of a GPU count as one card.
func DisplayCards(ofHost []*model.Device) (cards []*model.Device) {
	var largest int64
	sliced := map[string]int64{} // by the address of the GPU; never iterated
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
		if size > 0 && size>>30 <= leastSize && min(size, smallBytes)*displayRatio <= largest && !IsSlice(d) {
			cards = append(cards, d)
		}
	}
	return cards
}

// cardBytes returns the memory in the name of a card; 0 if it is unknown, or its host no longer declares it.
func cardBytes(d *model.Device) int64 {
	memory, ok := d.Label("vram")
	if !ok || d.Absent {
		return 0
	}
	return selector.NewValue(memory).CardBytes()
}

// SameCard reports whether two rows of a device are equal for DisplayCards.
func SameCard(a, b *model.Device) bool {
	return a.Absent == b.Absent && !slices.ContainsFunc([]string{"vram", "pci", model.MIGLabel}, func(key string) bool {
		x, _ := a.Label(key)
		y, _ := b.Label(key)
		return x != y
	})
}

// asksForDisplay reports whether a selector gets the display cards that it matches.
func asksForDisplay(sel selector.Selector) bool { return sel.Names("model") || sel.Names("uuid") }

// SkipsDisplay reports whether jobs with a selector do not get a device because it is a display card.
func SkipsDisplay(sel selector.Selector, d *model.Device) bool {
	return d.Display && !asksForDisplay(sel)
}

// dropDisplays removes the display cards from sets of devices that match a selector, unless it asks for them.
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
