package selector

import (
	"math/big"
	"slices"
	"strings"
)

// This file compares GPU memory by its nominal (advertised) size. Replaying the Raft log depends on
// these rules and numbers, so any change needs a new feature level.

const gibibyte = 1 << 30

// soldGiB are the advertised memory sizes of GPUs, in ascending order. Rounding the reported size
// up would not be enough: a 24 GB L4 reports 22.5 GiB, which would round to 23.
var soldGiB = []int64{6, 8, 10, 11, 12, 16, 20, 24, 32, 40, 48, 64, 72, 80, 96, 128, 144, 180, 192, 256, 288}

// unusualGiB are the sizes of a few GPU models whose drivers report almost all their memory.
// Without this list, they would be rounded up to the next size in soldGiB.
var unusualGiB = []int64{94, 141, 186}

// leastPercent is the smallest percentage of its advertised memory size that a GPU reports. ECC
// uses a sixteenth of the memory, and some drivers subtract the memory they reserve: a 16 GB T4
// reports as little as 15,109 MiB.
const leastPercent = 92

// isCardMemory reports whether a label holds a GPU's total memory.
func isCardMemory(key string) bool { return key == "vram" || strings.HasSuffix(key, ".vram") }

// nominalBytes returns the advertised memory size of a GPU that reports this many bytes. The result
// is never less than reported.
func nominalBytes(reported int64) int64 {
	whole := (reported + gibibyte - 1) / gibibyte
	fits := func(gib int64) bool { return gib >= whole && reported*100 >= gib*gibibyte*leastPercent }
	if i := slices.IndexFunc(soldGiB, fits); i >= 0 && !slices.Contains(unusualGiB, whole) {
		return soldGiB[i] * gibibyte
	}
	if fits(whole) {
		return whole * gibibyte
	}
	return reported
}

// bytes returns the operand in bytes, and whether it is a plausible memory size for a GPU.
func (o operand) bytes() (int64, bool) {
	const most = 1 << 50 // so that nominalBytes does not overflow
	if o.number == nil || o.unit == percentUnit || !o.number.IsInt() || !o.number.Num().IsInt64() {
		return 0, false
	}
	n := o.number.Num().Int64()
	return n, n > 0 && n <= most
}

// inGiB reports whether a size is written with the unit G.
func (o operand) inGiB() bool { return strings.ContainsAny(o.text, "Gg") }

// named returns the value to use for a GPU's memory label when comparing it with want, the size in
// the selector. If want is a whole number of GiB, such as 80G, the result is the GPU's advertised
// size. Otherwise, as for 81000M, it is label itself: the reported size. A label written in G, such
// as 45G, is also returned unchanged, because drivers report MiB and so it is already an advertised
// size.
func (t *Term) named(label, want operand) operand {
	if !t.nominal {
		return label
	}
	if wanted, ok := want.bytes(); !ok || wanted%gibibyte != 0 {
		return label
	}
	reported, ok := label.bytes()
	if !ok {
		return label
	}
	if reported%gibibyte == 0 && label.inGiB() {
		return label
	}
	label.number = big.NewRat(nominalBytes(reported), 1)
	return label
}

// Exact returns the selector with the comparison rules of feature level 3, for replaying old Raft
// log entries. GPU memory is compared as the driver reports it, instead of by advertised size, and
// racks are compared like any other label.
func (s Selector) Exact() Selector {
	s.terms = slices.Clone(s.terms)
	for i := range s.terms {
		s.terms[i].nominal, s.terms[i].rack = false, false
	}
	s.all = conditionsOf(s.terms)
	return s
}

// CardGiB returns the advertised size, in whole GiB, of a GPU that reports v as its memory. It
// returns 0 if v is nil or is not a size.
func (v *Value) CardGiB() int64 { return v.CardBytes() / gibibyte }

// CardBytes is like CardGiB but returns bytes, so sizes below 1 GiB are not rounded to 0.
func (v *Value) CardBytes() int64 {
	if v == nil {
		return 0
	}
	reported, ok := v.operand.bytes()
	if !ok {
		return 0
	}
	if reported%gibibyte == 0 && v.operand.inGiB() {
		return reported
	}
	return nominalBytes(reported)
}
