package array

import (
	"cmp"
	"encoding/csv"
	"slices"
	"strings"
	"unicode"
)

// People put a title above a table. Skipping a line that is really the header would turn a job into
// the column names, so this file requires evidence for both lines.

// The limits keep the search for a header cheap in a file that is not a table.
const (
	maxTitleLines = 20
	maxTitleBytes = 4 << 10
)

// looseRow splits one line without checking its quotes. A line above maxTitleBytes has no cells.
func looseRow(line, separator string) (r row) {
	if len(line) > maxTitleBytes {
		return r
	}
	reader := csv.NewReader(strings.NewReader(line))
	reader.Comma = rune(separator[0])
	reader.LazyQuotes = true
	record, _ := reader.Read() // an empty line has no cells
	for _, text := range record {
		r.cells = append(r.cells, cell{text: trim(text)})
	}
	return r
}

// readBelowTitle reads a table that has an unmistakable header below a title, and otherwise returns
// nil. The error concerns the table's rows. separator is as for readTable.
func readBelowTitle(text, separator string) (*sheet, error) {
	var title []row
	rest := text
	for number := 1; number <= maxTitleLines && rest != ""; number++ {
		line, below, _ := strings.Cut(rest, "\n")
		if len(line) > maxTitleBytes {
			break
		}
		r := looseRow(line, cmp.Or(separator, separatorOf(line))) // a title need not have the table's separator
		r.line = number
		if mayBeHeader(r, title) {
			s, err := readTable(strings.Repeat("\n", number-1)+rest, separator)
			if s.isBelowTitle(title) {
				s.warn(title[0].line, "%.60q is skipped as a title; line %d names the columns", title[0].label(), s.header)
				return s, err
			}
		}
		if len(r.values()) > 0 {
			title = append(title, r)
		}
		rest = below
	}
	return nil, nil
}

// mayBeHeader reports whether a row has only headings, and the lines above it are too short to be
// rows of the same table.
func mayBeHeader(r row, above []row) bool {
	headings := r.values()
	if len(above) == 0 || len(headings) == 0 || slices.ContainsFunc(headings, func(text string) bool { return nameOf(text) == "" }) {
		return false
	}
	for _, line := range above {
		values := line.values()
		narrower := len(values) < len(headings)
		sentence := len(values) == 1 && strings.Contains(values[0], " ")
		lacksAName := len(values) > 1 && !slices.ContainsFunc(values, func(text string) bool { return !isName(text) })
		if (!narrower && !sentence) || lacksAName || isNumber(values[0]) {
			return false
		}
	}
	return true
}

// isBelowTitle reports whether the header is unmistakable, which takes a column of mostly numbers.
// In a table with one column, the title must also not look like that column's heading.
func (s *sheet) isBelowTitle(title []row) bool {
	if len(s.rows) == 0 {
		return false
	}
	first := title[0]
	text := first.label()
	setApart := len(first.cells) > 1 || s.header-first.line > len(title) // by empty cells or lines
	isTitle := strings.ContainsFunc(text, unicode.IsLetter) && (nameOf(text) == "" || (setApart && !isName(text)))
	hasNumbers := false
	for i := range s.names {
		others := slices.DeleteFunc(s.column(i), isNumber)
		hasNumbers = hasNumbers || 2*len(others) < len(s.rows)
	}
	return (isTitle || len(s.names) > 1) && hasNumbers
}
