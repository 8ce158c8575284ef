package selector

import (
	"slices"
	"strings"

	"rcd/internal/text/typed"
)

// op is the operator of a term.
type op uint8

const (
	opPresent op = iota // key
	opAbsent            // !key
	opEqual             // key=value
	opNot               // key!=value
	opAtLeast           // key>=value
	opAtMost            // key<=value
	opIn                // key in (a,b)
	opAbove             // key>value
	opBelow             // key<value
)

func (o op) isStrict() bool { return o == opAbove || o == opBelow }

func (o op) isOrdering() bool { return o == opAtLeast || o == opAtMost || o.isStrict() }

var opText = [...]string{"", "!", "=", "!=", ">=", "<=", " in ", ">", "<"}

// Term is one condition. values has one element, several for opIn, and none for opPresent and
// opAbsent.
type Term struct {
	key      string
	op       op
	values   []operand
	rules    rules
	nominal  bool // see named
	rack     bool // = compares as model.SameRack does
	volatile bool
	offset   int    // in the text of the selector
	text     string // canonical
}

// Selector is a parsed selector. It is immutable and safe for concurrent use. The zero value
// matches every device; Parse returns it only with an error.
type Selector struct {
	terms     []Term // in canonical order
	all       []Term // see Conditions
	canonical string
	keys      []string
	volatile  bool
}

// Match reports whether a device matches every term. get returns the value of a label and whether
// the label exists. If it does not exist, only !key matches, not even !=. See Conditions for CPU
// slots and parts of GPUs.
func (s Selector) Match(get func(key string) (string, bool)) bool {
	for i := range s.all {
		if !s.all[i].match(get) {
			return false
		}
	}
	return true
}

// MatchStable is Match without the terms on volatile labels. It reports whether the device could
// ever match.
func (s Selector) MatchStable(get func(key string) (string, bool)) bool {
	for i := range s.all {
		if !s.all[i].volatile && !s.all[i].match(get) {
			return false
		}
	}
	return true
}

// String returns the canonical text. It is equal for selectors that differ only in spaces, order or
// repeated terms. Parse returns an equal selector for it.
func (s Selector) String() string { return s.canonical }

// Keys returns the sorted keys that the selector uses. The caller must not modify the slice.
func (s Selector) Keys() []string { return s.keys }

// Names reports whether the selector lists the values that a label can have, with = or in.
func (s Selector) Names(key string) bool {
	return slices.ContainsFunc(s.terms, func(t Term) bool { return t.key == key && (t.op == opEqual || t.op == opIn) })
}

// Volatile reports whether the selector uses a volatile label.
func (s Selector) Volatile() bool { return s.volatile }

// Volatile reports whether a label changes with the load of the host, such as gpu0.vram_free or
// disk_free_bytes, or with an upgrade of its agent (model.ProtocolLabel). Such labels matter when a job is
// placed, but not when it is submitted.
func Volatile(key string) bool {
	return strings.HasSuffix(key, "_free") || strings.Contains(key, "_free_") || key == "rcd_protocol"
}

// Value is a label value that was parsed once for many comparisons.
type Value struct{ operand operand }

// NewValue parses the value of a label.
func NewValue(text string) *Value { return &Value{newOperand(text)} }

// Conditions returns the terms, followed by two implicit ones. One excludes slots, unless a term is about
// slots. The other excludes parts of GPUs, unless a term is PartsTerm. The caller must not modify the slice.
func (s Selector) Conditions() []Term { return s.all }

// notSlot is the term that keeps slots (model.SlotLabel) from selectors that do not ask for them.
var notSlot = Term{key: "rcd_slot", op: opAbsent}

// notPart is the term that keeps parts of GPUs (model.PartLabel) from selectors without PartsTerm.
var notPart = Term{key: "rcd_part", op: opAbsent}

// PartsTerm lets a selector match parts of GPUs as well as whole ones. No device has its label, so
// the term itself always holds.
const PartsTerm = "!rcd_parts_excluded"

// conditionsOf returns the conditions of a selector with these terms.
func conditionsOf(terms []Term) []Term {
	all := append(make([]Term, 0, len(terms)+2), terms...)
	if !slices.ContainsFunc(terms, func(t Term) bool { return t.key == notSlot.key }) {
		all = append(all, notSlot)
	}
	if !slices.ContainsFunc(terms, func(t Term) bool { return t.text == PartsTerm }) {
		all = append(all, notPart)
	}
	return all
}

// WithParts returns a selector that also matches parts of GPUs, for listings. Its text is that of s.
func (s Selector) WithParts() Selector {
	if len(s.all) > len(s.terms) && s.all[len(s.all)-1].key == notPart.key {
		s.all = s.all[:len(s.all)-1]
	}
	return s
}

// Key returns the label that the term uses.
func (t *Term) Key() string { return t.key }

// Volatile reports whether that label is volatile.
func (t *Term) Volatile() bool { return t.volatile }

// Holds reports whether the term matches this value of the label, or nil if the device does not
// have the label.
func (t *Term) Holds(v *Value) bool {
	if v == nil || t.op == opAbsent || t.op == opPresent {
		return (v == nil) == (t.op == opAbsent)
	}
	equals := func(want operand) bool {
		if t.rack {
			return typed.NameKey(v.operand.text) == typed.NameKey(want.text)
		}
		return t.rules.equal(v.operand, want) || t.nominal && t.rules.equal(t.named(v.operand, want), want)
	}
	switch t.op {
	case opEqual, opIn:
		return slices.ContainsFunc(t.values, equals)
	case opNot:
		return !equals(t.values[0])
	}
	want := t.values[0]
	if t.op == opAtMost { // the reported memory is never above the size in the name
		order, ok := t.rules.compare(v.operand, want)
		return ok && order <= 0
	}
	order, ok := t.rules.compare(t.named(v.operand, want), want)
	switch t.op {
	case opAbove: // a T4 of 16 GB reports 15360M: it is above 15G, but not above its own label
		return ok && order > 0 && (want.inGiB() || !equals(want))
	case opBelow:
		return ok && order < 0
	}
	return ok && order >= 0
}

func (t *Term) match(get func(key string) (string, bool)) bool {
	label, ok := get(t.key)
	switch {
	case !ok:
		return t.Holds(nil)
	case len(t.values) == 0:
		return t.op == opPresent // without parsing the label
	}
	return t.Holds(NewValue(label))
}

// canonical returns the canonical form of one term.
func (t *Term) canonical() string {
	switch t.op {
	case opPresent:
		return t.key
	case opAbsent:
		return "!" + t.key
	case opIn:
		values := make([]string, len(t.values))
		for i, v := range t.values {
			values[i] = v.text
		}
		return t.key + " in (" + strings.Join(values, ",") + ")"
	}
	return t.key + opText[t.op] + t.values[0].text
}

// newSelector sorts the terms into canonical order.
func newSelector(terms []Term) Selector {
	for i := range terms {
		t := &terms[i]
		t.rules, t.volatile = rulesFor(t.key), Volatile(t.key)
		t.nominal, t.rack = isCardMemory(t.key), t.key == "rack"
		if t.op == opIn {
			slices.SortFunc(t.values, func(a, b operand) int { return strings.Compare(a.text, b.text) })
			t.values = slices.CompactFunc(t.values, func(a, b operand) bool { return a.text == b.text })
		}
		t.text = t.canonical()
	}
	slices.SortFunc(terms, func(a, b Term) int { return strings.Compare(a.text, b.text) })
	terms = slices.CompactFunc(terms, func(a, b Term) bool { return a.text == b.text })
	s := Selector{terms: terms, all: conditionsOf(terms)}
	texts := make([]string, len(terms))
	for i := range terms {
		texts[i] = terms[i].text
		s.keys = append(s.keys, terms[i].key)
		s.volatile = s.volatile || terms[i].volatile
	}
	slices.Sort(s.keys)
	s.keys = slices.Compact(s.keys)
	s.canonical = strings.Join(texts, ",")
	return s
}

// Unmet returns the sorted keys of the terms that a device does not match, or nil if Match is true.
// get is as in Match. The caller owns the slice.
func (s Selector) Unmet(get func(key string) (string, bool)) []string {
	var keys []string
	for i := range s.terms {
		if !s.terms[i].match(get) {
			keys = append(keys, s.terms[i].key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
