package typed

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Span is a range of numbers that includes both ends.
type Span struct{ First, Last uint64 }

// ParseSpan parses "7" or "1-3".
func ParseSpan(text string) (s Span, ok bool) {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	var errFirst, errLast error
	s.First, errFirst = strconv.ParseUint(first, 10, 63)
	s.Last, errLast = strconv.ParseUint(last, 10, 63)
	return s, errFirst == nil && errLast == nil && s.First <= s.Last
}

// Spans is a set of numbers.
type Spans []Span

// ParseSpans parses a list such as "1-3,7".
func ParseSpans(text string) (all Spans, ok bool) {
	for part := range strings.SplitSeq(text, ",") {
		s, ok := ParseSpan(part)
		if !ok {
			return nil, false
		}
		all = append(all, s)
	}
	return all, true
}

// Has reports whether n is in one of the spans.
func (all Spans) Has(n uint64) bool {
	return slices.ContainsFunc(all, func(s Span) bool { return s.First <= n && n <= s.Last })
}

// String returns the text that ParseSpans accepts, or "" without spans.
func (all Spans) String() string {
	parts := make([]string, len(all))
	for i, s := range all {
		parts[i] = fmt.Sprintf("%d-%d", s.First, s.Last)
	}
	return strings.Join(parts, ",")
}
