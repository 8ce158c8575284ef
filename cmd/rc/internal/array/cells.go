package array

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A spreadsheet saves what it displays, so a cell can differ from the value that a program needs, and a row
// can be no job.

func lazyPattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

var (
	// commaNumber can have a decimal comma. It can also be a pair, as 64,64 is, or have thousands.
	commaNumber = lazyPattern(`^-?\d+,\d+([eE][-+]?\d+)?$`)
	// onlyDecimal is a commaNumber without another meaning.
	onlyDecimal = lazyPattern(`^-?0,0\d+$|^-?\d+,\d+[eE][-+]?\d+$`)
	// otherNotation shows that the author of a table writes decimal points, or lists.
	otherNotation = lazyPattern(`^-?\d*\.\d+([eE][-+]?\d+)?$|^\d+(,\d+){2,}$`)
	// pointOfThousands is a whole number where fractions have commas.
	pointOfThousands = lazyPattern(`^-?[1-9]\d{0,2}(\.\d{3})+$`)
	// displayedNumber is a number in a form that programs do not read as it is meant.
	displayedNumber = lazyPattern(strings.Join([]string{
		`^-?\d{1,3}((\.\d{3})+,\d+|(,\d{3})+\.\d+|([.,]000){2,})$`, // with separators of thousands
		`^-?\d{1,3}([\x{a0}\x{202f}'’]\d{3})+([.,]\d+)?$`,
		`^−\d|^\(\d+\.\d+\)$|^\d+\.\d+-$`, // negative
		`^-?\d[.,]\d+E\+[1-9]\d$`,         // a long number of which a spreadsheet has kept only the first digits
		`^[０-９．－]+$`,
	}, "|"))
	formulaError = lazyPattern(`^#(DIV/0!|N/A|NAME\?|NULL!|NUM!|REF!|VALUE!|SPILL!|ERROR!)$`)
	summaryLabel = lazyPattern(`^(?i:(grand )?totals?|sum|average):?$`)
)

func (s *sheet) warn(line int, format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf("line %d: ", line)+fmt.Sprintf(format, args...))
}

// checkCells completes a table whose rows have been read: it converts decimal commas, and adds the warnings.
func (s *sheet) checkCells() error {
	switch {
	case s.names == nil:
		return errors.New("the table is empty; add a header row and one row per job")
	case s.rows == nil:
		return lineError(s.header, "the table has only a header row; add a row for each job")
	}
	if err := s.checkNames(); err != nil {
		return err
	}
	if line, text := s.find(formulaError()); line > 0 {
		return lineError(line, "%s is a formula error; correct it, and save the table again", text)
	}
	if line, text := s.find(displayedNumber()); line > 0 {
		s.warn(line, "%.60q is formatted for display, and is not converted; for a number, use only digits, a minus sign and a decimal point", text)
	}
	if err := s.convertDecimalCommas(); err != nil {
		return err
	}
	s.warnOfOtherRows()
	s.warnOfRepeats()
	return nil
}

// find returns the first cell that matches, with its line, or 0.
func (s *sheet) find(pattern *regexp.Regexp) (line int, text string) {
	for _, r := range s.rows {
		if i := slices.IndexFunc(r.cells, func(c cell) bool { return pattern.MatchString(c.text) }); i >= 0 {
			return r.line, r.cells[i].text
		}
	}
	return 0, ""
}

// belowOne reports whether a cell is a number such as 0,5 without quotes.
func (c cell) belowOne() bool {
	return !c.quoted && strings.HasPrefix(strings.TrimPrefix(c.text, "-"), "0,") && commaNumber().MatchString(c.text)
}

// decimalColumns reports for each column whether a cell of it shows that its commas are decimal commas. Other
// columns show nothing about 64,64 or 1,000: a spreadsheet saves them without quotes between semicolons or tabs.
func (s *sheet) decimalColumns(contradicted bool) []bool {
	decimal := make([]bool, len(s.names))
	for _, r := range s.rows {
		for i, c := range r.cells {
			const twoDevices = "0,1"
			if decimal[i] || onlyDecimal().MatchString(c.text) {
				decimal[i] = true
				continue
			}
			decimal[i] = !contradicted && c.belowOne() && c.text != twoDevices
		}
	}
	return decimal
}

// convertDecimalCommas replaces each decimal comma by a point, with a warning for each column. Quotes keep a
// comma, unless the column has a number such as 0,001. Any other commaNumber is an error.
func (s *sheet) convertDecimalCommas() error {
	contradiction, _ := s.find(otherNotation())
	decimalColumn := s.decimalColumns(contradiction > 0)
	inTable := contradiction == 0 && slices.Contains(decimalColumn, true)
	if decimal, _ := s.find(onlyDecimal()); decimal > 0 {
		if line, text := s.find(pointOfThousands()); line > 0 {
			return lineError(line, "%.30s could contain a decimal point or a thousands separator, because line %d has a decimal comma; use points only for fractions, and no commas", text, decimal)
		}
	}
	for i, name := range s.names {
		certain := slices.ContainsFunc(s.column(i), onlyDecimal().MatchString)
		converted, unchanged := 0, 0
		for _, r := range s.rows {
			c := &r.cells[i]
			withPoint := strings.Replace(c.text, ",", ".", 1)
			unquotedDecimal := decimalColumn[i] && !c.quoted
			switch {
			case !commaNumber().MatchString(c.text):
			case certain, unquotedDecimal, inTable && c.belowOne():
				if converted++; converted == 1 {
					s.warn(r.line, "%s has decimal commas, so %.30s is passed as %.30s", name, c.text, withPoint)
				}
				c.text = withPoint
			case c.quoted:
				if unchanged++; unchanged == 1 {
					s.warn(r.line, "%.30q is passed with its comma; if it is one number, write it with a decimal point, and without thousands separators", c.text)
				}
			default:
				return lineError(r.line, "%.30s can be a list or a number; write %.30s for a fraction, remove the thousands separator, or keep the comma with quotes", c.text, withPoint)
			}
		}
	}
	return nil
}

// textAboveNumbers reports whether the first row has text in each column where all others have numbers.
func (s *sheet) textAboveNumbers() bool {
	numeric, labelled := 0, 0
	for i := range s.names {
		values := s.column(i)
		if len(values) > 1 && !slices.ContainsFunc(values[1:], func(v string) bool { return !plainNumber().MatchString(v) }) {
			numeric++
			if values[0] != "" && !plainNumber().MatchString(values[0]) {
				labelled++
			}
		}
	}
	return numeric > 0 && labelled == numeric
}

// warnOfOtherRows warns of a row that may be no job, and of an empty one that may be a job.
func (s *sheet) warnOfOtherRows() {
	first, last := s.rows[0], s.rows[len(s.rows)-1]
	optional := 0
	for i := range s.names {
		if slices.Contains(s.column(i), "") {
			optional++
		}
	}
	if s.textAboveNumbers() {
		s.warn(first.line, "the row has text where all others have numbers, and will run as a job; if it contains names or units, keep only one header row")
	}
	if label := last.cells[0].text; summaryLabel().MatchString(label) {
		s.warn(last.line, "the row %q will run as a job; if it is a summary, remove it", label)
	} else if len(s.rows) > 1 && len(s.names) > 1 && strings.Contains(label, " ") && !slices.ContainsFunc(last.cells[1:], cell.filled) {
		s.warn(last.line, "the row has only %.60q, and will run as a job; if it is a note, remove it", label)
	}
	if s.emptyRow > 0 && (optional == len(s.names) || len(s.names) == 1) {
		s.warn(s.emptyRow, "a row with only empty cells is skipped; to run it, add a column with a name for each row")
	}
}

// warnOfRepeats warns of two jobs that would write the same files.
func (s *sheet) warnOfRepeats() {
	lines := make(map[string]int, len(s.rows))
	for _, r := range s.rows {
		var key strings.Builder
		for _, c := range r.cells {
			key.WriteString(c.text + "\x00")
		}
		if earlier := lines[key.String()]; earlier > 0 {
			s.warn(r.line, "the row repeats line %d, which creates duplicate jobs", earlier)
			return
		}
		lines[key.String()] = r.line
	}
}
