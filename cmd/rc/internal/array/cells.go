package array

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A spreadsheet saves what it displays, so a cell can differ from the value that a program needs.

func lazyPattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

var (
	// commaNumber can have a decimal comma. It can also be a pair, as 64,64 is, or have thousands.
	commaNumber = lazyPattern(`^-?\d+,\d+([eE][-+]?\d+)?$`)
	// onlyDecimal is a commaNumber without another meaning.
	onlyDecimal = lazyPattern(`^-?0,0\d+([eE][-+]?\d+)?$|^-?[1-9],\d+[eE][-+]?\d+$`)
	// pointOfThousands is a whole number where fractions have commas.
	pointOfThousands = lazyPattern(`^-?[1-9]\d{0,2}(\.\d{3})+$`)
	// onlyDecimalPoint has a point that cannot separate thousands.
	onlyDecimalPoint = lazyPattern(`^-?(0?\.\d+|\d+\.(\d\d?|\d{4,}))$`)
	// displayedNumber is a number in a form that programs do not read as it is meant.
	displayedNumber = lazyPattern(strings.Join([]string{
		`^-?\d{1,3}((\.\d{3})+,\d+|(,\d{3})+\.\d+|([.,]000){2,})$`, // with separators of thousands
		`^-?\d{1,3}([\x{a0}\x{202f}'’]\d{3})+([.,]\d+)?$`,
		`^−\d|^\(\d+\.\d+\)$|^\d+\.\d+-$`, // negative
		`^-?\d[.,]\d+[1-9]E\+[1-9]\d$`,    // a long number of which a spreadsheet has kept only the first digits
		`^[０-９．－]+$`,
	}, "|"))
	formulaError = lazyPattern(`^#(DIV/0!|N/A|NAME\?|NULL!|NUM!|REF!|VALUE!|SPILL!|ERROR!)$`)
	// protectedText is '--amp, as rc's own CSV output has it, or ="007".
	protectedText = lazyPattern(`^'[-+=@][^']*$|^=".*"$`)
)

const formulaAdvice = "%s is a formula error; correct it, and save the table again"

// isNumber reports whether a cell can be a number, with a decimal point or a decimal comma.
func isNumber(text string) bool {
	return plainNumber().MatchString(text) || commaNumber().MatchString(text)
}

func (s *sheet) warn(line int, format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf("line %d: ", line)+fmt.Sprintf(format, args...))
}

// checkCells completes a table whose rows have been read: it converts decimal commas, refuses what is
// ambiguous, and adds the warnings.
func (s *sheet) checkCells() error {
	switch {
	case s.names == nil:
		return errors.New("the table is empty; add a header row and one row per job")
	case s.rows == nil:
		return lineError(s.header, "the table has only a header row; add a row for each job")
	}
	if line, text := s.find(formulaError()); line > 0 {
		return lineError(line, formulaAdvice, text)
	}
	for _, check := range []func() error{s.checkDisplayedValues, s.checkPoints, s.convertDecimalCommas, s.checkOtherRows, s.checkNames} {
		if err := check(); err != nil {
			return err
		}
	}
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

// checkDisplayedValues refuses the first cell that shows a value in a form which a program would
// misread. In quotes, such a cell is passed as it is, with a warning.
func (s *sheet) checkDisplayedValues() error {
	warned := false
	for _, r := range s.rows {
		for _, c := range r.cells {
			var problem string
			switch {
			case displayedNumber().MatchString(c.text):
				problem = "is formatted for display; for a number, use only digits, a minus sign and a decimal point"
			case protectedText().MatchString(c.text):
				problem = "has characters that protect a value in a spreadsheet; remove them"
			default:
				continue
			}
			if !c.quoted {
				return lineError(r.line, "%.60q %s, or keep the text with double quotes", c.text, problem)
			}
			if !warned {
				s.warn(r.line, "%.60q is passed unchanged, but %s", c.text, problem)
			}
			warned = true
		}
	}
	return nil
}

// checkPoints refuses a number such as 12.000 in a table that seems to come from a country with decimal
// commas: it has such a comma, or it has semicolons and no unmistakable decimal point.
func (s *sheet) checkPoints() error {
	const ambiguous = "%.30s could contain a decimal point or a thousands separator, because "
	line, text := s.find(pointOfThousands())
	if line == 0 {
		return nil
	}
	if decimal, _ := s.find(onlyDecimal()); decimal > 0 {
		return lineError(line, ambiguous+"line %d has a decimal comma; use points only for fractions, and no commas", text, decimal)
	}
	if point, _ := s.find(onlyDecimalPoint()); point == 0 && s.separator == ";" {
		return lineError(line, ambiguous+"the table has semicolons; remove the separator, or write %.30[1]s0 for a fraction", text)
	}
	return nil
}

// convertDecimalCommas replaces the commas by points in each column that has a number such as 0,001,
// with a warning. Elsewhere, a commaNumber keeps its comma in quotes, and is an error without them.
// One column shows nothing about another, because a spreadsheet saves 0,5 and 64,64 alike.
func (s *sheet) convertDecimalCommas() error {
	for i, name := range s.names {
		decimal, warned := slices.ContainsFunc(s.column(i), onlyDecimal().MatchString), false
		for _, r := range s.rows {
			c := &r.cells[i]
			if !commaNumber().MatchString(c.text) {
				continue
			}
			withPoint := strings.Replace(c.text, ",", ".", 1)
			switch {
			case !decimal && !c.quoted:
				return lineError(r.line, "%.30s can be a list or a number; write %.30s for a fraction, remove the thousands separator, or keep the comma with quotes", c.text, withPoint)
			case warned:
			case decimal:
				s.warn(r.line, "%s has decimal commas, so %.30s is passed as %.30s", name, c.text, withPoint)
			default:
				s.warn(r.line, "%.30q is passed with its comma; if it is one number, write it with a decimal point, and without thousands separators", c.text)
			}
			warned = true
			if decimal {
				c.text = withPoint
			}
		}
	}
	return nil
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
