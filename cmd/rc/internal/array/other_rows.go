package array

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Tables have rows that are not jobs: totals, units and notes. This file refuses them. Quotes around
// a row's first cell say that the row is a job.

const totalPattern = `^(?i:(grand |sub-?)?totals?|gesamt|summe)(\s*:|\s+\(.*\))?$`

var (
	totalLabel = lazyPattern(totalPattern)
	// summaryLabel includes totalLabel. It can also be a value, such as the name of a reduction.
	summaryLabel = lazyPattern(strings.Join([]string{
		totalPattern,
		`^(?i:sums?|means?|averages?|avg\.?|overall|all|summary|total .*)\s*:?$`,
		`^(?i:gesamt(ergebnis|summe)|mittelwert|durchschnitt|somme|moyenne|suma|promedio|totale|итого)\s*:?$`,
		`^([Σ∑Ø⌀]|[合总總総小][计計]|平均[值値]?|합계|평균)\s*[:：]?$`,
	}, "|"))
	// A summaryLabel is an ordinary value below a reductionHeading or another reduction.
	reductionHeading = lazyPattern(`(?i)reduc|pool|aggr`)
	reduction        = lazyPattern(`^(?i:sum|(batch)?mean|avg|average|max|min)$`)
	// keyword is a value that programs accept in place of a number.
	keyword = lazyPattern(`^(?i:auto|default|none|null|inf|nan|n/?a|all|full|max|off|true|false|random)$`)
	unit    = lazyPattern(strings.Join([]string{
		`^[(\[](-|(1/)?[\pL%°$€#][^,\d]*\d?)[)\]]$`, // anything in brackets, such as (ms) or [1/s]
		`^(?i:[mµun]?s|secs?|seconds|min|minutes|h|hours|days|[kmgt]i?b|bytes|px|pixels|[ckm]m|kg|hz|°c|%|percent|usd|eur)$`,
		`^(?i:units?|count|steps|epochs|iterations|samples|tokens|\w+/(s|step|epoch))$`,
		`^(?i:int|integer|float|number|bool|str|string|text|name|[-–—])$`,
	}, "|"))
	noteLabel = lazyPattern(`^(?i:notes?|sources?|comments?): `)
	// note has a label with a colon, or at least three words.
	note         = lazyPattern(`^[\pL*(].*(: | .* )`)
	severalWords = lazyPattern(`^[\pL*(].* `)
)

// checkOtherRows refuses the first row that is not a job.
func (s *sheet) checkOtherRows() error {
	isNote, quotesAllText := s.noteTest(), s.quotesAllText()
	firstSummary := slices.IndexFunc(s.rows, func(r row) bool { return r.summaryColumn() >= 0 })
	warnedOfLast := false
	for at, r := range s.rows {
		label, last := r.label(), at == len(s.rows)-1
		var problem string
		switch {
		case totalLabel().MatchString(label) && (last || label != strings.ToLower(label)):
			problem = "is labeled as a total"
		case (last || at == firstSummary) && s.summarizes(at):
			problem = "has the sums or means of the rows above"
		case (last || at == 0) && s.hasUnits(at):
			problem = "has units where the other rows have numbers"
		case isNote(r):
			problem = "looks like a note"
		default:
			continue
		}
		text := strings.Join(r.values(), ",")
		if !r.cells[0].quoted {
			return lineError(r.line, "the row %.60q %s; remove it, or put its first cell in double quotes to run it as a job", text, problem)
		}
		if quotesAllText {
			s.warn(r.line, "the row %.60q %s, but runs as a job because its first cell is in quotes", text, problem)
			warnedOfLast = last
		}
	}
	s.warnOfOtherRows(warnedOfLast)
	return nil
}

// quotesAllText reports whether the program that saved the file seems to have added the quotes, in
// which case they do not show that a row is a job.
func (s *sheet) quotesAllText() bool {
	unquoted := slices.ContainsFunc(s.rows, func(r row) bool { return !r.cells[0].quoted })
	return s.quotedHeader || (len(s.rows) > 1 && !unquoted)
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

// hasUnits reports whether a row has only units, at least one of them in a column of numbers.
func (s *sheet) hasUnits(at int) bool {
	others := slices.Concat(s.rows[:at], s.rows[at+1:])
	found := false
	for i, c := range s.rows[at].cells {
		if c.blank() {
			continue
		}
		if !unit().MatchString(c.text) {
			return false
		}
		found = found || hasNumbers(others, i)
	}
	return found
}

// noteTest returns a test for a row with only a sentence, which either starts with a noteLabel or
// lacks a number that all other rows have.
func (s *sheet) noteTest() func(row) bool {
	sentence := note()
	if len(s.names) == 1 {
		sentence = severalWords() // these stand out only among numbers, where two are enough
	}
	onlySentence := func(r row) bool { return len(r.values()) == 1 && sentence.MatchString(r.cells[0].text) }
	others := slices.DeleteFunc(slices.Clone(s.rows), onlySentence)
	needsNumber := false
	for i := range s.names {
		optional := slices.ContainsFunc(others, func(r row) bool { return r.cells[i].blank() })
		needsNumber = needsNumber || (hasNumbers(others, i) && !optional)
	}
	return func(r row) bool {
		labeled := len(s.names) > 1 && noteLabel().MatchString(r.cells[0].text)
		return (needsNumber || labeled) && 2*len(others) >= len(s.rows) && onlySentence(r)
	}
}

// summarizes reports whether a row has the sums or means of the rows above. Ordinary rows can add up
// too, as the seeds 1, 2 and 3 do. One matching number is therefore enough only after a label.
func (s *sheet) summarizes(at int) bool {
	above, r := s.rows[:at], s.rows[at]
	column := s.labelColumn(at)
	if column < 0 {
		return isUnlabeledSummary(r, above)
	}
	label := r.cells[column].text
	mayBeRounded := summaryLabel().MatchString(label) && label != strings.ToLower(label) // values rarely have capitals
	for i := column + 1; i < len(r.cells); i++ {
		if m := compareWithColumn(r, above, i, mayBeRounded); m.steps > 1 {
			return true
		}
	}
	return false
}

// summaryColumn returns the column of a row's first text if that is a summaryLabel, or -1. Numbers,
// such as an ID, can precede it.
func (r row) summaryColumn() int {
	column := slices.IndexFunc(r.cells, func(c cell) bool { return c.filled() && !plainNumber().MatchString(c.text) })
	if column < 0 || !summaryLabel().MatchString(r.cells[column].text) {
		return -1
	}
	return column
}

// labelColumn returns the column of the cell that sets a row apart from those above, or -1. That is
// a summaryLabel, or a first cell that is empty below values or has a word below numbers.
func (s *sheet) labelColumn(at int) int {
	above, r := s.rows[:at], s.rows[at]
	if column := r.summaryColumn(); column >= 0 {
		amongReductions := reductionHeading().MatchString(s.names[column]) ||
			slices.ContainsFunc(above, func(other row) bool { return reduction().MatchString(other.cells[column].text) })
		if amongReductions {
			return -1
		}
		return column
	}
	optional := slices.ContainsFunc(above, func(other row) bool {
		return other.cells[0].blank() || strings.HasPrefix(other.cells[0].text, "--")
	})
	first := r.cells[0]
	wordBelowNumbers := hasNumbers(above, 0) && !plainNumber().MatchString(first.text) && !keyword().MatchString(first.text)
	if !optional && (first.blank() || wordBelowNumbers) {
		return 0
	}
	return -1
}

// isUnlabeledSummary reports whether a row's numbers are all sums or all means, and too unlikely to
// be a coincidence. That takes two columns that are not proportional, unlike layers and widths, and
// one whose values are not on a regular grid.
func isUnlabeledSummary(r row, above []row) bool {
	sums, means, irregular := true, true, false
	ratios := map[float32]bool{} // float32 hides rounding errors
	for i := range r.cells {
		m := compareWithColumn(r, above, i, false)
		if !m.compared {
			continue
		}
		sums = sums && m.sum
		means = means && m.mean
		irregular = irregular || m.steps > maxRegularSteps
		if m.ratio != 0 {
			ratios[float32(m.ratio)] = true
		}
	}
	return (sums || means) && irregular && len(ratios) > 1
}

// maxRegularSteps is the finest grid on which people are assumed to choose values. For example,
// 256, 512, 768 are three steps from zero, and 1, 2, 3, 4, 10 are ten.
const maxRegularSteps = 10

// comparison describes how a cell relates to the numbers above it.
type comparison struct {
	compared  bool // the cell is a number in a column of numbers
	sum, mean bool
	steps     int     // gridSteps of a sum or mean; at most 1 if it merely repeats the only value above
	ratio     float64 // of the largest number above to the cell, or 0 if the cell is 0
}

// compareWithColumn compares a cell with the sum and the mean of the cells above it. A mean can be
// rounded if mayBeRounded is set, or if it has more decimals than those cells.
func compareWithColumn(r row, above []row, column int, mayBeRounded bool) comparison {
	number := r.cells[column].text
	if !plainNumber().MatchString(number) || !hasNumbers(above, column) {
		return comparison{}
	}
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
		return comparison{}
	}
	m := comparison{compared: true}
	if value != 0 {
		m.ratio = slices.Max(values) / value
	}
	tolerance := 1e-9 * math.Abs(value)
	m.sum = math.Abs(sum-value) <= tolerance
	if decimals := decimalsOf(number); mayBeRounded || decimals > decimalsAbove {
		tolerance += math.Pow10(-decimals) / 2
	}
	m.mean = math.Abs(sum/float64(len(values))-value) <= tolerance
	switch {
	case m.sum:
		m.steps = gridSteps(append(values, value, 0))
	case m.mean:
		m.steps = gridSteps(append(values, value))
	}
	return m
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
func (s *sheet) warnOfOtherRows(warnedOfLast bool) {
	if first := s.rows[0]; !first.cells[0].quoted && s.textAboveNumbers() {
		s.warn(first.line, "the row has text where all others have numbers, and will run as a job; if it contains names or units, keep only one header row")
	}
	last := s.rows[len(s.rows)-1]
	markedAsJob := last.cells[0].quoted && !s.quotesAllText()
	if column := last.summaryColumn(); column >= 0 && !markedAsJob && !warnedOfLast {
		s.warn(last.line, "the row %.60q will run as a job; if it is a summary, remove it", last.cells[column].text)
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
