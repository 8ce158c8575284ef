package wire

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// LogGap is a range of Raft log entries that is missing from a response, because the responding
// controller has deleted them or never stored them.
type LogGap struct {
	First uint64 `json:"first_index"`
	Last  uint64 `json:"last_index"`
	// From and Until bound the time at which the missing entries were written. Each is omitted if
	// it is not known.
	From  *time.Time `json:"from,omitempty"`
	Until *time.Time `json:"until,omitempty"`
	// OnlyEffects is set if the commands in the range are known, but not what they changed.
	OnlyEffects bool `json:"only_effects,omitempty"`
}

// String names what is missing, such as "entries 1 to 9 (before 2026-03-01T12:00:00Z)".
func (g LogGap) String() string {
	text := fmt.Sprintf("entries %d to %d", g.First, g.Last)
	if g.First == g.Last {
		text = fmt.Sprintf("entry %d", g.First)
	}
	if g.OnlyEffects {
		text = "the effects of " + text
	}
	switch {
	case g.From != nil && g.Until != nil:
		return text + " (" + g.From.Format(time.RFC3339) + " to " + g.Until.Format(time.RFC3339) + ")"
	case g.From != nil:
		return text + " (after " + g.From.Format(time.RFC3339) + ")"
	case g.Until != nil:
		return text + " (before " + g.Until.Format(time.RFC3339) + ")"
	}
	return text
}

// AddGap inserts g into a list that is sorted by index, merging it with an adjacent gap of the same
// kind. It modifies the list in place.
func AddGap(gaps []LogGap, g LogGap) []LogGap {
	i, _ := slices.BinarySearchFunc(gaps, g, func(a, b LogGap) int { return cmp.Compare(a.First, b.First) })
	adjacent := func(a, b LogGap) bool { return a.Last+1 == b.First && a.OnlyEffects == b.OnlyEffects }
	switch {
	case i > 0 && adjacent(gaps[i-1], g):
		gaps[i-1].Last, gaps[i-1].Until = g.Last, g.Until
	case i < len(gaps) && adjacent(g, gaps[i]):
		gaps[i].First, gaps[i].From = g.First, g.From
	default:
		return slices.Insert(gaps, i, g)
	}
	return gaps
}
