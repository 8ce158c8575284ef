package facts

import (
	"math"
	"strconv"
	"strings"

	"rcd/internal/text/typed"
	"rcd/model/selector"
)

// Steps in which changing amounts are published. Each change is an entry in the cluster's log, and
// no job needs the last megabyte.
const (
	gib      = 1 << 30
	byteStep = gib      // from 1 GiB on
	fineStep = 64 << 20 // below, so that a small card does not always have 0
	percent  = 5
	// marginPart is the part of a step by which a value must pass the next step before it is
	// published as that.
	marginPart = 4
)

// rounded returns the published value of a label. Only volatile labels (selector.Volatile) are
// rounded, always down, so that no job expects more than is available:
//
//   - amounts of memory to 1 GiB, below that to 64 MiB: numbers with a unit, which is a power
//     of 1024 as in selectors, and plain numbers of bytes, which have a key like disk_free_bytes or
//     are at least 64 MiB;
//   - percentages ("37%") to 5;
//
// other numbers, such as slots_free=3, and texts are not rounded.
//
// The unit stays. shown is the currently published value, or "". A lower value is published at
// once, a higher one only a quarter of a step after the next step, so that small changes around a
// step are not published.
func rounded(key, value, shown string) string {
	if !selector.Volatile(key) {
		return value
	}
	now, ok := parseAmount(key, value)
	if !ok {
		return value
	}
	if last, ok := parseAmount(key, shown); ok && last.unit == now.unit && last == last.down() {
		if step := last.step(); now.n >= last.n && now.n < last.n+step+step/marginPart {
			return shown
		}
	}
	return now.down().String()
}

// amount is a number of bytes, or of percent.
type amount struct {
	n     float64
	unit  string  // as it was written, with the space before it
	scale float64 // bytes, or percent, of one unit
}

// parseAmount returns false for values that are not rounded. A number may only contain digits and a
// point.
func parseAmount(key, text string) (amount, bool) {
	number, unit := typed.Quantity(text)
	scale, known := typed.Unit(unit)
	a := amount{unit: strings.TrimLeft(text, "0123456789."), scale: float64(max(scale, 1))}
	if number == nil || !known && unit != "%" || strings.TrimSpace(a.unit) != unit {
		return a, false
	}
	n, _ := number.Float64()
	a.n = n * a.scale
	if scale == 1 && !strings.Contains(key, "bytes") && a.n < fineStep {
		return a, false
	}
	return a, true
}

func (a amount) step() float64 {
	switch {
	case strings.HasSuffix(a.unit, "%"):
		return percent
	case a.n < gib:
		return fineStep
	}
	return byteStep
}

func (a amount) down() amount {
	a.n -= math.Mod(a.n, a.step()) // a quotient could be rounded up
	return a
}

func (a amount) String() string {
	return strconv.FormatFloat(a.n/a.scale, 'f', -1, 64) + a.unit
}
