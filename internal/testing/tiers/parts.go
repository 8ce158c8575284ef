package tiers

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// parts are the ranges of --parts. A search for bugs takes hours, so it can be run in pieces.
// A range without an end has last == openEnd.
type parts []struct{ first, last int }

const openEnd = math.MaxInt

// set reads a list such as 3,7-12,40-.
func (p *parts) set(text string) error {
	for word := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(word, "-")
		if !isRange {
			to = from
		} else if to == "" {
			to = strconv.Itoa(openEnd)
		}
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(to)
		if errFirst != nil || errLast != nil || first < 1 || last < first {
			return fmt.Errorf("%q is not a number from 1, or a range such as 7-12", word)
		}
		*p = append(*p, parts{{first, last}}...)
	}
	return nil
}

// choose numbers the runs from 1, and returns those of p, in its order. Without parts, it returns all.
func (p parts) choose(runs []run) (chosen []run, err error) {
	runs = slices.Clone(runs)
	for i := range runs {
		runs[i].part = fmt.Sprintf("%d/%d", i+1, len(runs))
	}
	if len(p) == 0 {
		return runs, nil
	}
	for _, r := range p {
		if r.last == openEnd {
			r.last = max(r.first, len(runs))
		}
		if r.last > len(runs) {
			return nil, fmt.Errorf("there is no part %d; the last one is %d", r.last, len(runs))
		}
		chosen = append(chosen, runs[r.first-1:r.last]...)
	}
	return chosen, nil
}
