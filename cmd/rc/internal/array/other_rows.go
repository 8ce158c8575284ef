package array

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Tables have rows that are no jobs: totals, units and notes. This file refuses them. Quotes around
// a row's first cell say that the row is a job.

var (
	totalLabel = lazyPattern(`^(?i:(grand |sub-?)?totals?|gesamt|summe)(\s*:|\s+\(.*\))?$`)
	// summaryLabel can also be a value, such as the name of a reduction.
	summaryLabel = lazyPattern(`^(?i:sums?|means?|averages?|avg\.?|overall|all|summary|total .*)\s*:?$|^[Σ∑Ø⌀]$`)
	// choice is a value beside which a summaryLabel or an empty cell is just another value.
	choice = lazyPattern(`^(?i:sum|mean|max|min|none|--.*)$`)
	// keyword is a value that programs accept in place of a number.
	keyword = lazyPattern(`^(?i:auto|default|none|null|inf|nan|n/?a|all|full|max|off|true|false|random)$`)
	unit    = lazyPattern(strings.Join([]string{
		`^[(\[](-|(1/)?[\pL%°$€#][^,\d]*\d?)[)\]]$`, // anything in brackets, such as (ms) or [1/s]
		`^(?i:[mµun]?s|secs?|seconds|min|minutes|h|hours|days|[kmgt]i?b|bytes|px|pixels|[ckm]m|kg|hz|°c|%|percent|usd|eur)$`,
		`^(?i:units?|count|steps|epochs|iterations|samples|tokens|\w+/(s|step|epoch))$`,
		`^(?i:int|integer|float|number|bool|str|string|text|name|[-–—])$`,
	}, "|"))
	// note has a label with a colon, or at least three words.
	note         = lazyPattern(`^[\pL*(].*(: | .* )`)
	severalWords = lazyPattern(`^[\pL*(].* `)
)

// checkOtherRows refuses the first row that is not a job.
func (s *sheet) checkOtherRows() error {
	isNote := s.noteTest()
	firstSummary := slices.IndexFunc(s.rows, func(r row) bool { return summaryLabel().MatchString(r.label()) })
	for at, r := range s.rows {
		label, last := r.label(), at == len(s.rows)-1
		var problem string
		switch {
		case totalLabel().MatchString(label) && (last || label != strings.ToLower(label)):
			problem = "is labeled as a total"
		case (last || at == firstSummary) && s.summarizes(at):
			problem = "has the sums or means of the rows above"
		case (last || at == 0) && s.hasUnits(at):
			problem = "has units or a second header where the other rows have numbers"
		case isNote(r):
			problem = "looks like a note"
		default:
			continue
		}
		text := strings.Join(r.values(), ",")
		if !r.cells[0].quoted {
			return lineError(r.line, "the row %.60q %s; remove it, or put its first cell in double quotes to run it as a job", text, problem)
		}
		if s.quotedHeader { // the program that saved the file may quote all text
			s.warn(r.line, "the row %.60q %s, but runs as a job because its first cell is in quotes", text, problem)
		}
	}
	s.warnOfOtherRows()
	return nil
}

// hasNumbers reports whether some rows have numbers in a column, and otherwise only empty cells.
func hasNumbers(rows []row, column int) bool {
	found := false
	for _, r := range rows {
		if c := r.cells[column]; c.filled() && !plainNumber().MatchString(c.text) {
			return false
		}
		found = found || r.cells[column].filled()
	}
	return found
}

// hasUnits reports whether a row has no number, but units in the columns of numbers. Directly below
// the header, two different words in such columns also count.
func (s *sheet) hasUnits(at int) bool {
	others := slices.Concat(s.rows[:at], s.rows[at+1:])
	onlyUnits, words := true, map[string]bool{}
	for i, c := range s.rows[at].cells {
		switch {
		case c.blank():
			continue
		case plainNumber().MatchString(c.text):
			return false
		case !hasNumbers(others, i):
		case keyword().MatchString(c.text):
			return false
		default:
			words[c.text] = true
		}
		onlyUnits = onlyUnits && unit().MatchString(c.text)
	}
	return (onlyUnits && len(words) > 0) || (at == 0 && len(words) > 1)
}

// noteTest returns a test for a row with only a sentence, in a table where most rows have a number
// that it lacks, or no spaces in their first cell.
func (s *sheet) noteTest() func(row) bool {
	sentence := note()
	if len(s.names) == 1 {
		sentence = severalWords() // these stand out only among numbers, where two are enough
	}
	onlySentence := func(r row) bool { return len(r.values()) == 1 && sentence.MatchString(r.cells[0].text) }
	others := slices.DeleteFunc(slices.Clone(s.rows), onlySentence)
	hasSpace := slices.ContainsFunc(others, func(r row) bool { return strings.Contains(r.cells[0].text, " ") })
	standsOut := len(s.names) > 1 && len(others) > len(s.rows)/2 && !hasSpace
	for i := range s.names {
		optional := slices.ContainsFunc(others, func(r row) bool { return r.cells[i].blank() })
		standsOut = standsOut || (hasNumbers(others, i) && !optional)
	}
	return func(r row) bool { return standsOut && 2*len(others) >= len(s.rows) && onlySentence(r) }
}

// summarizes reports whether a row has the sums or means of the rows above. Seeds 1, 2, 3 have that
// property too, so it takes either a label that sets the row apart, or a match in every column with
// numbers that nobody would choose.
func (s *sheet) summarizes(at int) bool {
	above, r := s.rows[:at], s.rows[at]
	some, all, irregular := false, true, false
	for i, c := range r.cells {
		if !hasNumbers(above, i) || !plainNumber().MatchString(c.text) {
			continue
		}
		matches, steps := compareWithColumn(c.text, above, i, r.hasSummaryHeading())
		some = some || (matches && steps > 1)
		all = all && matches
		irregular = irregular || steps > maxRegularSteps
	}
	return (some && setsApart(r, above)) || (all && irregular)
}

// hasSummaryHeading reports whether a row has a summaryLabel with a capital, which values rarely have.
func (r row) hasSummaryHeading() bool {
	label := r.label()
	return summaryLabel().MatchString(label) && label != strings.ToLower(label)
}

// setsApart reports whether a row has the label of a summary, or a first cell of another kind than
// the rows above: empty below values, or a word below numbers.
func setsApart(r row, above []row) bool {
	column, label := slices.IndexFunc(r.cells, cell.filled), r.label()
	if !summaryLabel().MatchString(label) {
		column, label = 0, r.cells[0].text
	}
	if slices.ContainsFunc(above, func(other row) bool { return other.cells[0].blank() || choice().MatchString(other.cells[column].text) }) {
		return false
	}
	wordBelowNumbers := hasNumbers(above, 0) && !plainNumber().MatchString(label) && !keyword().MatchString(label)
	return label == "" || summaryLabel().MatchString(label) || wordBelowNumbers
}

// maxRegularSteps is the finest grid on which people are assumed to choose values. For example,
// 256, 512, 768 are three steps from zero, and 1, 2, 3, 4, 10 are ten.
const maxRegularSteps = 10

// compareWithColumn reports whether a number is the sum or the mean of a column. If so, steps is the
// result of gridSteps, which is at most 1 if the number merely repeats the only value above. A mean
// can be rounded if it has more decimals than the column, or if it is labeled.
func compareWithColumn(number string, above []row, column int, labeled bool) (matches bool, steps int) {
	var values []float64
	sum, decimalsAbove := 0.0, 0
	for _, r := range above {
		if value, err := strconv.ParseFloat(r.cells[column].text, 64); err == nil {
			values, sum = append(values, value), sum+value
			decimalsAbove = max(decimalsAbove, decimalsOf(r.cells[column].text))
		}
	}
	value, err := strconv.ParseFloat(number, 64)
	if err != nil || len(values) == 0 {
		return false, 0
	}
	tolerance := 1e-9 * math.Abs(value)
	if math.Abs(sum-value) <= tolerance {
		return true, gridSteps(append(values, value, 0))
	}
	if decimals := decimalsOf(number); labeled || decimals > decimalsAbove {
		tolerance += math.Pow10(-decimals) / 2
	}
	if math.Abs(sum/float64(len(values))-value) <= tolerance {
		return true, gridSteps(append(values, value))
	}
	return false, 0
}

// decimalsOf returns the decimal places of a plainNumber, such as 4 for 1.5e-3.
func decimalsOf(number string) int {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	_, fraction, _ := strings.Cut(mantissa, ".")
	shift, _ := strconv.ParseInt(exponent, 10, 16) // 0 without an exponent
	return len(fraction) - int(shift)
}

// gridSteps returns the fewest equal steps from the lowest value to the highest that visit all
// values. It stops counting above maxRegularSteps.
func gridSteps(values []float64) int {
	lowest := slices.Min(values)
	span := slices.Max(values) - lowest
	if span == 0 {
		return 0
	}
	for steps := 1; steps <= maxRegularSteps; steps++ {
		offGrid := func(value float64) bool {
			return math.Abs(math.Remainder((value-lowest)/span*float64(steps), 1)) > 1e-6
		}
		if !slices.ContainsFunc(values, offGrid) {
			return steps
		}
	}
	return maxRegularSteps + 1
}

// textAboveNumbers reports whether the first row has text other than a keyword in each column where
// all others have numbers.
func (s *sheet) textAboveNumbers() bool {
	found := false
	for i, c := range s.rows[0].cells {
		if !hasNumbers(s.rows[1:], i) {
			continue
		}
		if c.blank() || plainNumber().MatchString(c.text) || keyword().MatchString(c.text) {
			return false
		}
		found = true
	}
	return found
}

// warnOfOtherRows warns of a first or last row that is too ordinary to refuse, such as bf16 above 16
// and 32, and of an empty row that may be a job.
func (s *sheet) warnOfOtherRows() {
	if first := s.rows[0]; !first.cells[0].quoted && s.textAboveNumbers() {
		s.warn(first.line, "the row has text where all others have numbers, and will run as a job; if it contains names or units, keep only one header row")
	}
	if last := s.rows[len(s.rows)-1]; !last.cells[0].quoted && last.hasSummaryHeading() {
		s.warn(last.line, "the row %.60q will run as a job; if it is a summary, remove it", last.label())
	}
	optional := 0
	for i := range s.names {
		if slices.Contains(s.column(i), "") {
			optional++
		}
	}
	if s.emptyRow > 0 && (optional == len(s.names) || len(s.names) == 1) {
		s.warn(s.emptyRow, "a row with only empty cells is skipped; to run it, add a column with a name for each row")
	}
}
