package selector

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/typed"
)

// unitKind classifies what follows a number.
type unitKind uint8

const (
	noUnit      unitKind = iota
	letterUnit           // K, M, G or T directly after the number
	sizeUnit             // another spelling of a size, such as GB or GiB
	nameUnit             // B, P or Ti, which can also be the end of a name: rack 1B, 1080p, 4090Ti
	percentUnit          // %
	unknownUnit          // other letters; the value is text
)

// parseNumber returns the exact value of a number, scaled by its unit, or nil if text is not a
// number.
func parseNumber(text string) (*big.Rat, unitKind) {
	number, unit := typed.Quantity(text)
	scale, known := typed.Unit(unit)
	switch {
	case unit == "":
		return number, noUnit
	case unit == "%":
		return number, percentUnit
	case !known:
		return nil, unknownUnit
	}
	number.Mul(number, big.NewRat(scale, 1))
	switch spaced := len(strings.Fields(text)) > 1; {
	case slices.Contains([]string{"b", "p", "ti"}, strings.ToLower(unit)):
		return number, nameUnit
	case len(unit) == 1 && !spaced:
		return number, letterUnit
	}
	return number, sizeUnit
}

// parseBoolean returns "true" or "false", or "" if text is not a boolean. Single letters and digits
// are not booleans, because they are compared as names and numbers.
func parseBoolean(text string) string {
	if len(text) < len("no") || len(text) > len("false") {
		return ""
	}
	value, err := typed.Bool(text)
	if err != nil {
		return ""
	}
	return strconv.FormatBool(value)
}

// rules selects how a selector term compares values: as sizes, as versions, or by the default rules
// for numbers and text. The choice depends on the name of the label.
type rules uint8

const (
	usualRules   rules = iota
	sizeRules          // the label is known to be a size
	versionRules       // the label is a version, so 12.10 is greater than 12.4
	legacyRules        // for replaying old Raft log entries; see Selector.Legacy
)

// rulesFor returns the comparison rules for a label key. It ignores a prefix such as "gpu0.", and
// the suffixes _free and _total.
func rulesFor(key string) rules {
	name := key[strings.LastIndexByte(key, '.')+1:]
	switch strings.TrimSuffix(strings.TrimSuffix(name, "_free"), "_total") {
	case "cuda", "driver", "compute_cap":
		return versionRules
	case "vram", "ram", "mem", "memory":
		return sizeRules
	}
	if strings.HasSuffix(name, "_bytes") {
		return sizeRules
	}
	return usualRules
}

// leastBytes is the threshold (1 MiB) from which a number without a unit is assumed to be a size in
// bytes. Smaller numbers are more likely names, or sizes whose unit was forgotten.
var leastBytes = big.NewRat(1<<20, 1)

// isNumber reports whether o is treated as a number, instead of as text, when compared with other.
func (r rules) isNumber(o, other operand) bool {
	switch {
	case o.number == nil:
		return false
	case o.unit == noUnit || o.unit == letterUnit:
		return true
	case r == legacyRules:
		return false
	case o.unit == percentUnit:
		return other.unit == percentUnit
	case o.unit == sizeUnit || r == sizeRules || !other.digit:
		return true
	}
	// o ends in B, P or Ti, so it can be a size or a name, and the other operand decides. For
	// example, 1B is one byte when compared with 4K, but a name when compared with 1 or 1C.
	return other.number != nil && (other.unit != noUnit || other.number.Cmp(leastBytes) >= 0)
}

// Legacy returns the selector with the comparison rules of feature levels 1 and 2, for replaying
// old Raft log entries. The only units are K, M, G and T directly after the number, booleans are
// compared as text, and the rules do not depend on the label's name.
func (s Selector) Legacy() Selector {
	s = s.Exact()
	for i := range s.terms {
		s.terms[i].rules = legacyRules
	}
	s.all = conditionsOf(s.terms)
	return s
}

// CheckUnits returns an *Error if a numeric term has an unknown unit, as in vram>=40GX. A term is
// numeric if it uses <, <=, > or >=, or if its label is a size, so model=7900XTX is valid. It also
// rejects a quoted number in such a term, and a size with a trailing + or a decimal comma. Parse
// accepts all of these, because jobs that are already queued can have such selectors.
func (s Selector) CheckUnits() error {
	for _, t := range s.terms {
		if hint := s.typo(t); hint != "" {
			return bad(t.offset, t.text, hint)
		}
		if t.rules != sizeRules && (t.rules != usualRules || !t.op.isOrdering()) {
			continue
		}
		for _, v := range t.values {
			if v.unit != unknownUnit {
				continue
			}
			_, unit := typed.Quantity(v.text)
			hint := fmt.Sprintf("unknown unit %.20q; use K, M, G or T, as in 40G or 40GB", unit)
			if t.rules == usualRules {
				hint += ", or compare a name with = or in"
			}
			return bad(t.offset, t.text, hint)
		}
	}
	return nil
}

// quotes are the quote characters left in a selector that was quoted twice in a shell, or quoted
// inside a JSON or YAML string.
const quotes = "\"'`‘’“”"

// typo detects a mistyped number in t: one in quotes, or a size with a trailing + or a comma. It
// returns a hint for correcting the mistake, or "" if there is none.
func (s Selector) typo(t Term) string {
	needsNumber := t.rules == sizeRules || t.op.isOrdering()
	if t.rules == legacyRules || !needsNumber {
		return ""
	}
	for _, v := range t.values {
		if bare := strings.Trim(v.text, quotes); bare != v.text && newOperand(bare).digit {
			return "quotes are part of the value; remove them"
		}
		if t.rules != sizeRules {
			continue
		}
		if size, plus := strings.CutSuffix(v.text, "+"); plus && newOperand(size).number != nil {
			return fmt.Sprintf("a size cannot end with +; for at least this size, write %s>=%s", t.key, strings.TrimSpace(size))
		}
		// A number such as 40,5G parses as a comparison with 40, followed by the bare key 5G.
		next := s.after(t)
		endsInNumber := v.unit == noUnit && v.number != nil && t.op != opIn
		bareKeyFollows := next != nil && next.op == opPresent
		if endsInNumber && bareKeyFollows && newOperand(next.key).number != nil {
			return fmt.Sprintf("the comma in %s,%s separates terms; write a fraction with a point, as in 40.5G, and thousands without a separator", v.text, next.key)
		}
	}
	return ""
}

// after returns the term that follows t in the text, or nil.
func (s Selector) after(t Term) (next *Term) {
	for i := range s.terms {
		if other := &s.terms[i]; other.offset > t.offset && (next == nil || other.offset < next.offset) {
			next = other
		}
	}
	return next
}

// CheckBytes returns an error for a term such as vram>=40, which means 40 bytes although the user
// probably meant 40G. It accepts vram>=1, which is a way to select every GPU. Only clients call it,
// because a label that an operator has set can also lack a unit.
func (s Selector) CheckBytes() error {
	for _, t := range s.terms {
		if !t.op.isOrdering() || !strings.Contains(t.key, "vram") || t.rules != sizeRules {
			continue
		}
		v := t.values[0]
		if v.number == nil || v.unit != noUnit || v.number.Cmp(big.NewRat(1, 1)) <= 0 || v.number.Cmp(leastBytes) >= 0 {
			continue
		}
		if s.typo(t) != "" {
			continue // CheckUnits reports this term with a more precise error
		}
		unit := "G"
		if v.number.Cmp(big.NewRat(1000, 1)) >= 0 { // nvidia-smi prints MiB
			unit = "M"
		}
		return fmt.Errorf("%q means %s bytes; add a unit, as in %s%s", t.text, v.text, t.text, unit)
	}
	return nil
}
