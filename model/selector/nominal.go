package selector

import (
	"math/big"
	"slices"
	"strings"
)

// This file compares the memory of a GPU by the size in its name. Log entries depend on these rules and
// numbers: a change needs a new feature level.

const gibibyte = 1 << 30

// soldGiB are the sizes in which cards are sold, in ascending order. The list is needed because an L4 of
// 24 GB reports 22.5 GiB, which is nearer to 23.
var soldGiB = []int64{6, 8, 10, 11, 12, 16, 20, 24, 32, 40, 48, 64, 72, 80, 96, 128, 144, 180, 192, 256, 288}

// unusualGiB are the sizes of a few models whose drivers report almost all of it, and which would
// otherwise count as the next size of soldGiB.
var unusualGiB = []int64{94, 141, 186}

// leastPercent is the part of its size that a card reports at least. ECC takes a 16th, and some drivers
// subtract what they reserve: a T4 of 16 GB reports as little as 15,109 MiB.
const leastPercent = 92

// isCardMemory reports whether a label is the whole memory of a GPU.
func isCardMemory(key string) bool { return key == "vram" || strings.HasSuffix(key, ".vram") }

// nominalBytes returns the size in the name of a card that reports this much memory. It is never less.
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

// bytes returns the value of a size that a card can have.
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

// named returns a label as the term compares it with want. Only a whole number of GiB names a card, so
// 81000M is compared with the reported memory. A label such as 45G is a name already; drivers report MiB.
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

// Exact returns the selector with the comparisons of feature level 3, which old log entries need: the
// memory of a GPU is only what its driver reports, and a rack is compared like other labels.
func (s Selector) Exact() Selector {
	s.terms = slices.Clone(s.terms)
	for i := range s.terms {
		s.terms[i].nominal, s.terms[i].rack = false, false
	}
	s.all = conditionsOf(s.terms)
	return s
}

// CardGiB returns the size in the name of a card whose memory is this value, in whole GiB; 0 if it is no
// size. v can be nil.
func (v *Value) CardGiB() int64 { return v.CardBytes() / gibibyte }

// CardBytes is CardGiB in bytes, so it is not 0 for less than 1 GiB.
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
